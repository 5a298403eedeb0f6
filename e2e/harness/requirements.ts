/**
 * What a test needs of the machine. In CI everything must be there and the test runs (and fails) without it;
 * elsewhere it is skipped by name, and said so on stderr, so that nobody takes the run for a full one.
 */
import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { whyNoNamespaces } from "./cluster-network.ts";

/** The oldest that the tests can compare with. */
const REFERENCE_VERSION = "3.5";
const REFERENCE_PROGRAMS: readonly string[] = ["prometheus", "promtool"];

// What tools/install-peers.sh has unpacked comes before the system's programs, also for child processes.
const CACHE = process.env["XDG_CACHE_HOME"] || join(homedir(), ".cache");
process.env["PATH"] = [join(CACHE, "muninn/peers/bin"), process.env["PATH"]].join(delimiter);

/** Path of a program on PATH. Prometheus and promtool count only from the reference version on. */
export function findProgram(name: string): string | undefined {
  const path = firstOnPath(name);
  if (path === undefined || !REFERENCE_PROGRAMS.includes(name)) return path;
  return isAtLeast(name, REFERENCE_VERSION) ? path : undefined;
}

const versions = new Map<string, string>();

/** Whether Prometheus or promtool is installed in a version such as "3.8", or a later one. */
export function isAtLeast(name: string, version: string): boolean {
  if (!versions.has(name)) {
    const { stdout, stderr } = spawnSync(name, ["--version"], { encoding: "utf8" });
    versions.set(name, /version (\d+\.\d+)/.exec(`${stdout}${stderr}`)?.[1] ?? "0");
  }
  return (versions.get(name) ?? "0").localeCompare(version, "en", { numeric: true }) >= 0;
}

function firstOnPath(name: string): string | undefined {
  for (const folder of (process.env["PATH"] ?? "").split(delimiter)) {
    const path = join(folder, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Not in this folder.
    }
  }
  return undefined;
}

/** For the `skip` option of a test: false, or the reason. */
export function unlessInstalled(...programs: readonly string[]): string | false {
  const missing = programs.filter((name) => findProgram(name) === undefined);
  const names = missing.map((name) =>
    REFERENCE_PROGRAMS.includes(name)
      ? `${name} ${REFERENCE_VERSION} or later (run tools/install-peers.sh)`
      : name,
  );
  return skipUnless(missing.length === 0, `not installed: ${names.join(", ")}`);
}

/** For packages without a program: `path` is something that they bring. */
export function unlessFound(packageName: string, path: string): string | false {
  return skipUnless(existsSync(path), `not installed: ${packageName} (no ${path})`);
}

export function unlessRoot(): string | false {
  return skipUnless(process.getuid?.() === 0, "needs root (it mounts a small file system)");
}

export function unlessNamespaces(): string | false {
  const reason = whyNoNamespaces();
  return skipUnless(reason === undefined, reason ?? "");
}

export function skipUnless(fulfilled: boolean, reason: string): string | false {
  if (fulfilled || process.env["CI"] === "true") return false;
  process.stderr.write(`SKIPPED tests of ${process.argv[1] ?? "?"}: ${reason}\n`);
  return reason;
}
