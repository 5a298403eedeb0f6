/** `muninn tool credential`: makes a secret and the entry for the credentials file. */

import { parseDocument, visit, type YAMLSeq } from "yaml";
import { errorMessage } from "../../base/errors.ts";
import { decodeText, NAMED_FILE_BYTES_MAX, withoutLoneCr } from "../../base/file-text.ts";
import type { Random } from "../../base/random.ts";
import { parseCredentials } from "../../http/auth/credentials-file.ts";
import { hashPassword, newToken } from "../../http/auth/secret-hash.ts";
import { SystemRandom } from "../../sys/system-random.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../command.ts";
import { fileProblem, parseFlags, readFlagFile } from "./words.ts";

export const CREDENTIAL_HELP = `Usage: muninn tool credential --name=NAME --tenants=A,B --scopes=write,read [flags]

Generates a random token and prints it once, with the entry for -auth.credentials-file, which holds only its hash.
The token works as a bearer token, and as the password of the user NAME.

  --name=NAME            appears in the audit log; the user name for basic authentication
  --tenants=A,B          the tenants it may use; '*' is all of them
  --scopes=LIST          any of write, read, rules, admin; none includes another
  --file=PATH            add the entry to this credentials file, creating it if needed, and print only the token
  --password-file=PATH   keep a password that clients already use instead of a token (basic authentication only)`;

const FLAGS = {
  name: { type: "string" },
  tenants: { type: "string" },
  scopes: { type: "string" },
  file: { type: "string" },
  "password-file": { type: "string" },
} as const;

/** So that it fits in the Authorization header that the server accepts. */
const PASSWORD_BYTES_MAX = 1024;

export async function credentialTool(
  argv: readonly string[],
  machine: CommandMachine,
  random: Random = new SystemRandom(),
): Promise<ExitCode> {
  const { values } = parseFlags({ args: [...argv], options: FLAGS });
  const { name, tenants, scopes, file, "password-file": passwordFile } = values;
  if (name === undefined || tenants === undefined || scopes === undefined) {
    throw new CommandError(`--name, --tenants and --scopes are required\n\n${CREDENTIAL_HELP}`);
  }
  const { token, hash } =
    passwordFile === undefined
      ? newToken(random)
      : {
          token: undefined,
          hash: await hashPassword(await readPassword(passwordFile, machine), random),
        };
  const entry = { name, hash, tenants: listOf(tenants), scopes: listOf(scopes) };
  const alone = withEntry("", entry, (problem) => problem.replace(/^.*?\[0\]\./, "--"));
  if (file === undefined) {
    if (token !== undefined) machine.err(`Token, shown only now: ${token}`);
    machine.out(alone.trimEnd());
    return EXIT.ok;
  }
  const before = await readOrEmpty(file, machine);
  const after = withEntry(before, entry, (problem) => `${file}: ${problem}`);
  try {
    await overwrite(file, after, machine);
  } catch (error) {
    await overwrite(file, before, machine).catch(() => undefined);
    throw new CommandError(`--file: ${fileProblem(file, error)}`);
  }
  machine.err(
    `Added "${name}" to ${file}.${token === undefined ? "" : " Its token, shown only now:"}`,
  );
  if (token !== undefined) machine.out(token);
  return EXIT.ok;
}

/** Keeps the comments of the file, and checks the result as the server will. */
function withEntry(text: string, entry: object, explain: (problem: string) => string): string {
  try {
    const isNew = text.trim() === "";
    if (!isNew) parseCredentials(text);
    const document = parseDocument(isNew ? "credentials: []" : withoutLoneCr(text), {
      schema: "failsafe",
    });
    const list = document.get("credentials") as YAMLSeq;
    const node = document.createNode(entry);
    visit(node, { Seq: (_key, items) => void Object.assign(items, { flow: true }) });
    list.flow = false;
    list.add(node);
    const result = document.toString({ lineWidth: 0, flowCollectionPadding: false });
    parseCredentials(result);
    return result;
  } catch (error) {
    throw new CommandError(explain(errorMessage(error)));
  }
}

/** In place, so that the file keeps its owner and permissions. Servers wait until it has settled. */
async function overwrite(
  path: string,
  text: string,
  { fileSystem }: CommandMachine,
): Promise<void> {
  const bytes = Buffer.from(text);
  const file = await fileSystem.open(path, "write");
  try {
    await file.write(bytes, 0);
    await file.truncate(bytes.length);
    await file.sync();
  } finally {
    await file.close();
  }
}

function listOf(text: string): string[] {
  return text.split(",").map((item) => item.trim());
}

async function readOrEmpty(path: string, { fileSystem }: CommandMachine): Promise<string> {
  try {
    return decodeText(await fileSystem.readFile(path, NAMED_FILE_BYTES_MAX));
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return "";
    throw new CommandError(`--file: ${fileProblem(path, error)}`);
  }
}

async function readPassword(path: string, machine: CommandMachine): Promise<string> {
  const password = (await readFlagFile("--password-file", path, machine)).replace(/\r?\n$/, "");
  if (/^\s|\s$|\n/.test(password)) {
    machine.err(
      "warning: --password-file: the password has a line break, or a space at one end, which clients must send too",
    );
  }
  if (password !== "" && Buffer.byteLength(password) <= PASSWORD_BYTES_MAX) return password;
  throw new CommandError(`--password-file: a password has 1 to ${PASSWORD_BYTES_MAX} bytes`);
}
