/** `muninn [flags]`: loads the configuration, and prints what was asked for or runs the server. */
import { decodeText, NAMED_FILE_BYTES_MAX } from "../base/file-text.ts";
import { helpText } from "../config/help.ts";
import { type Loaded, loadConfig } from "../config/load.ts";
import { protectMemberPorts } from "../config/member-ports.ts";
import { printConfig } from "../config/print.ts";
import { NodeFileSystem } from "../sys/node-file-system.ts";
import { linksIn, realPath } from "../sys/real-path.ts";
import { versionText } from "./version.ts";

export async function runWithFlags(argv: readonly string[]): Promise<void> {
  const fileSystem = new NodeFileSystem();
  const readFile = async (path: string): Promise<string> =>
    decodeText(await fileSystem.readFile(path, NAMED_FILE_BYTES_MAX));
  const loaded = await loadConfig({
    argv,
    readFile,
    env: process.env,
    realPath,
    linksIn,
    disk: fileSystem,
  });
  if ("errors" in loaded) return refuse(loaded.errors);
  if (loaded.command.kind !== "run") return await obey(loaded);
  const config = await protectMemberPorts(loaded.config, loaded.explicit, readFile);
  // A warning, such as of an unset variable, may be the cause.
  if ("problem" in config) return refuse([...loaded.warnings, config.problem]);
  await obey({ ...loaded, config: config.value });
}

function refuse(errors: readonly string[]): void {
  process.stderr.write(lines(errors));
  process.exitCode = 1;
}

async function obey({ command, config, warnings, explicit }: Loaded): Promise<void> {
  switch (command.kind) {
    case "help":
      process.stdout.write(helpText(command.all));
      return;
    case "version":
      process.stdout.write(versionText());
      return;
    case "print-config":
      process.stderr.write(lines(warnings));
      process.stdout.write(printConfig(config, command.mode));
      return;
    case "run": {
      // Loaded only now: help and mistakes answer at once.
      const { runApp } = await import("../app/run.ts");
      await runApp({ config, warnings, explicit, env: process.env });
    }
  }
}

function lines(texts: readonly string[]): string {
  return texts.map((text) => `${text}\n`).join("");
}
