/**
 * The command line: `muninn [flags]`, or `muninn <command> …` (commands.ts). Problems go to standard error and end the program
 * with status 1; what was asked for (help, version, configuration) goes to standard output; else the program runs.
 */
import { isCommand, runCommand } from "./commands.ts";
import { versionText } from "./version.ts";

async function main(): Promise<void> {
  surviveOutputErrors();
  // Other users get no access to what any command, thread or child creates. The group's access stays as the umask has it.
  process.umask(process.umask(0o077) | 0o007);
  const argv = process.argv.slice(2);
  if (isCommand(argv)) {
    process.exitCode = await runCommand(argv);
    return;
  }
  // Loading the options would cost more than all the rest.
  if (argv.length === 1 && /^--?version$/.test(argv[0] ?? "")) {
    process.stdout.write(versionText());
    return;
  }
  await (await import("./server.ts")).runWithFlags(argv);
}

/** A command that changes data must still finish. A reader such as `head` may leave early; any other loss of output is a failure. */
function surviveOutputErrors(): void {
  process.stderr.on("error", () => undefined);
  let hasFailed = false;
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE" || hasFailed) return;
    hasFailed = true;
    process.stderr.write(`cannot write to standard output: ${error.message}\n`);
    process.once("exit", (code) => {
      if (code === 0) process.exitCode = 1;
    });
  });
}

await main();
