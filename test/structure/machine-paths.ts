/** Absolute paths that exist on one developer's machine only. Standard places such as /usr, /etc and /var/lib are fine. */
import { findAll, type SourceFile } from "./source-text.ts";

const MACHINE_PATH =
  /(?:(?<![\w./})*-])|(?<=file:\/\/))\/(?:home|Users|root|work|workspaces?|tmp|mnt|opt|srv)\/[\w.][\w./-]*/g;

export function machinePathFaults(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) =>
    findAll(file.text, MACHINE_PATH).map(
      ({ line, text }) =>
        `${file.path}:${line}: ${text} is a path of one machine: use a relative path, tmpdir() or an environment variable`,
    ),
  );
}
