/**
 * The command line: `muninn [flags]`, or `muninn <command> …` (commands.ts). Problems go to standard error and end the program
 * with status 1; what was asked for (help, version, configuration) goes to standard output; else the program runs.
 */
import { isCommand, runCommand } from "./commands.ts";
import { versionText } from "./version.ts";

async function main(): Promise<void> {
  // A reader such as `head` may leave early. A command that changes data must still finish.
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") throw error;
  });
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

await main();
