/** Runs the commands of the manual as they are printed, so that a page cannot drift from the program. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { LAUNCHER } from "./launcher.ts";
import { Program } from "./program.ts";

export interface ShellOptions {
  /** The example's addresses and paths, such as `http://localhost:8080`, and this test's. */
  readonly replace?: Readonly<Record<string, string>>;
  readonly directory?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/** The code blocks in `language` between a heading of docs/PAGE and the next heading. */
export function blocksOf(page: string, heading: string, language = "sh"): string[] {
  const text = readFileSync(join(import.meta.dirname, "../../docs", page), "utf8");
  const parts = text.matchAll(/^#+ ([^\n]+)$|^( *)```(\w*)\n(.*?)^ *```$/gms);
  const blocks: string[] = [];
  let current = "";
  for (const [, title, indent = "", kind, body = ""] of parts) {
    if (title !== undefined) current = title;
    else if (current === heading && kind === language) {
      blocks.push(body.replaceAll(new RegExp(`^${indent}`, "gm"), ""));
    }
  }
  assert.ok(blocks.length > 0, `docs/${page} has no ${language} block under "${heading}"`);
  return blocks;
}

/** Starts a block that does not end by itself. If it is a single command, signals reach that command. */
export function startBlock(block: string | undefined, options: ShellOptions = {}): Program {
  assert.ok(block !== undefined, "the page has fewer code blocks than the test runs");
  const script = Object.entries(options.replace ?? {}).reduce(
    (text, [example, actual]) => text.replaceAll(example, () => actual),
    block,
  );
  const { directory = tmpdir(), timeoutMs } = options;
  // `timeout` kills the shell's children too, which would keep its output open.
  const deadline = timeoutMs === undefined ? [] : ["timeout", "-s", "KILL", `${timeoutMs / 1000}`];
  return new Program({
    name: "manual",
    command: "env",
    arguments: ["-C", directory, ...deadline, "bash", "-o", "pipefail", "-ec", script],
    environment: { PATH: `${binDirectory()}:${process.env.PATH}`, ...options.environment },
  });
}

/** Runs a block, which must succeed, and returns what it printed. */
export async function runBlock(
  block: string | undefined,
  options: ShellOptions = {},
): Promise<string> {
  const program = startBlock(block, { timeoutMs: 120_000, ...options });
  const { code } = await program.exited;
  assert.equal(code, 0, `${block}\nprinted:\n${program.output}`);
  return program.output;
}

let bin: string | undefined;

/** Holds `muninn`, as an installation puts it on the PATH. */
function binDirectory(): string {
  if (bin !== undefined) return bin;
  const directory = mkdtempSync(join(tmpdir(), "muninn-manual-"));
  const script = `#!/bin/sh\nexec '${process.execPath}' '${LAUNCHER}' "$@"\n`;
  writeFileSync(join(directory, "muninn"), script, { mode: 0o755 });
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  bin = directory;
  return bin;
}
