/** `muninn tool …` as a person runs it. */
import { LAUNCHER } from "./launcher.ts";
import { Program } from "./program.ts";

export interface ToolResult {
  readonly code: number | null;
  /** Standard output and standard error. */
  readonly output: string;
}

export async function runTool(...words: readonly string[]): Promise<ToolResult> {
  const program = startMuninn("tool", ...words);
  const { code } = await program.exited;
  return { code, output: program.output };
}

/** bin/muninn.js with these words. */
export function startMuninn(...words: readonly string[]): Program {
  return new Program({
    name: `muninn ${words[0] ?? ""}`,
    command: process.execPath,
    arguments: [LAUNCHER, ...words],
  });
}
