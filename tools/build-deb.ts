/** The Debian package: the single binary, and the unit and configuration of deploy/systemd (docs/start/install.md). */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  cpSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import manifest from "../package.json" with { type: "json" };

const STAGE = "build/deb";
const DOC = "usr/share/doc/muninn";
const SCRIPTS = ["postinst", "prerm", "postrm"].map((name) => `DEBIAN/${name}`);
/** Sources, by their place in the package. */
const FILES: Readonly<Record<string, string>> = {
  "usr/bin/muninn": "build/muninn",
  "lib/systemd/system/muninn.service": "deploy/systemd/muninn.service",
  "etc/muninn/muninn.yaml": "deploy/systemd/muninn.yaml",
  "etc/muninn/runtime.yaml": "deploy/systemd/runtime.yaml",
  "etc/default/muninn": "deploy/systemd/muninn.default",
  [`${DOC}/copyright`]: "build/muninn-licenses.txt",
  [`${DOC}/README.md`]: "README.md",
  [`${DOC}/CHANGELOG.md`]: "CHANGELOG.md",
  [`${DOC}/docs`]: "docs",
  [`${DOC}/config`]: "config",
  [`${DOC}/deploy/monitoring`]: "deploy/monitoring",
  DEBIAN: "deploy/debian",
};
const MODES: ReadonlyMap<string, number> = new Map([
  ...["usr/bin/muninn", ...SCRIPTS].map((path) => [path, 0o755] as const),
  ["etc/default/muninn", 0o600],
]);

/** Needs build/muninn. */
export function buildDeb(folder: string): void {
  rmSync(STAGE, { recursive: true, force: true });
  mkdirSync(STAGE, { recursive: true });
  for (const [to, from] of Object.entries(FILES))
    cpSync(from, join(STAGE, to), { recursive: true });
  const list = (): string[] => readdirSync(STAGE, { recursive: true, encoding: "utf8" }).sort();
  const files = list().filter(
    (path) => !path.startsWith("DEBIAN") && statSync(join(STAGE, path)).isFile(),
  );
  const sizeBytes = files.reduce((sum, path) => sum + statSync(join(STAGE, path)).size, 0);
  const architecture = execFileSync("dpkg", ["--print-architecture"], { encoding: "utf8" }).trim();
  // To dpkg "0.5.0-rc.1" would be later than "0.5.0".
  const version = manifest.version.replace("-", "~");

  writeFileSync(`${STAGE}/DEBIAN/control`, control(version, architecture, sizeBytes));
  const conffiles = files.filter((path) => path.startsWith("etc/"));
  writeFileSync(`${STAGE}/DEBIAN/conffiles`, conffiles.map((path) => `/${path}\n`).join(""));
  const others = files.filter((path) => !conffiles.includes(path));
  writeFileSync(`${STAGE}/DEBIAN/md5sums`, execFileSync("md5sum", others, { cwd: STAGE }));
  // Whatever the umask of the build.
  for (const path of [".", ...list()]) {
    const usual = statSync(join(STAGE, path)).isDirectory() ? 0o755 : 0o644;
    chmodSync(join(STAGE, path), MODES.get(path) ?? usual);
  }
  const target = `${folder}/muninn_${version}_${architecture}.deb`;
  // xz would take a minute.
  execFileSync("dpkg-deb", ["--root-owner-group", "-Zgzip", "-z6", "--build", STAGE, target]);
  rmSync(STAGE, { recursive: true });
}

/** The libraries are those that Node 26 needs. */
function control(version: string, architecture: string, sizeBytes: number): string {
  return `Package: muninn
Version: ${version}
Architecture: ${architecture}
Maintainer: ${process.env["DEB_MAINTAINER"] || "Muninn <muninn@localhost>"}
Installed-Size: ${Math.ceil(sizeBytes / 1024)}
Depends: adduser, init-system-helpers (>= 1.52), libatomic1, libc6 (>= 2.28), libgcc-s1, libstdc++6 (>= 8)
Recommends: ca-certificates
Section: net
Priority: optional
Description: multi-tenant, horizontally scalable store for Prometheus metrics
 Prometheus pushes to Muninn with remote_write, Grafana queries it as a
 Prometheus data source, and long-term data goes to object storage.
`;
}

if (import.meta.main) {
  // The manual installs muninn_*.deb, so no earlier version may stay.
  rmSync("build/release", { recursive: true, force: true });
  mkdirSync("build/release");
  buildDeb("build/release");
}
