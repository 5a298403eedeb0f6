/** `muninn tool credential`: makes secrets, and lists and changes the entries of a credentials file. */

import { errorMessage } from "../../../base/errors.ts";
import { decodeText, NAMED_FILE_BYTES_MAX } from "../../../base/file-text.ts";
import { parseDuration } from "../../../base/options/duration.ts";
import { type Random, randomId } from "../../../base/random.ts";
import { secondText } from "../../../base/time-text.ts";
import {
  type Credential,
  parseCredentials,
  parseExpiryMs,
} from "../../../http/auth/credentials-file.ts";
import { hashPassword, idOf, newToken } from "../../../http/auth/secret-hash.ts";
import { SystemRandom } from "../../../sys/system-random.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { tableLines } from "../table.ts";
import { fileProblem, parseFlags, readFlagFile, verbOf } from "../words.ts";
import { withEntry, withExpiry, withoutEntries } from "./credentials-text.ts";
import { asSoleEditor } from "./sole-editor.ts";

export const CREDENTIAL_HELP = `Usage: muninn tool credential [add] --name=NAME --tenants=A,B --scopes=write,read [flags]
       muninn tool credential list --file=PATH [--json]
       muninn tool credential revoke --file=PATH --name=NAME
       muninn tool credential expire --file=PATH --name=NAME --expires=WHEN

add generates a random token and prints it once, with the entry for -auth.credentials-file, which holds only its hash.
The token works as a bearer token, and as the password of the user NAME.

  --name=NAME            appears in the audit log; the user name for basic authentication
  --tenants=A,B          the tenants it may use; '*' is all of them
  --scopes=LIST          any of write, read, rules, admin; none includes another
  --selector=SELECTOR    it may read only series that match, such as '{namespace="a"}'; if repeated, any of them
  --expires=WHEN         a duration (90d), a date (2030-01-31, from 00:00 UTC), an RFC 3339 time, or never (default)
  --file=PATH            add the entry to this credentials file, creating it if needed, and print only the token
  --password-file=PATH   keep a password that clients already use instead of a token (basic authentication only)

revoke removes an entry, and expire sets its expiry. If a name has several entries, add one of:

  --id=ID                the one with this ID, as list shows it; needs no --name
  --older                all but the one that was added last
  --all                  all of them`;

const TEXT = { type: "string" } as const;
const SWITCH = { type: "boolean" } as const;
const ADD = {
  name: TEXT,
  tenants: TEXT,
  scopes: TEXT,
  selector: { type: "string", multiple: true },
  expires: TEXT,
  file: TEXT,
  "password-file": TEXT,
} as const;
const CHOICE = { file: TEXT, name: TEXT, id: TEXT, older: SWITCH, all: SWITCH } as const;
const SUBJECTS = ["file", "name", "id", "tenants", "scopes"];

interface Choice {
  readonly file?: string;
  readonly name?: string;
  readonly id?: string;
  readonly older?: boolean;
  readonly all?: boolean;
}

type Verb = (args: string[], machine: CommandMachine, random: Random) => Promise<void>;

const VERBS: ReadonlyMap<string, Verb> = new Map<string, Verb>([
  ["add", add],
  ["list", list],
  ["revoke", revoke],
  ["expire", expire],
]);

/** So that it fits in the Authorization header that the server accepts. */
const PASSWORD_BYTES_MAX = 1024;

export async function credentialTool(
  argv: readonly string[],
  machine: CommandMachine,
  random: Random = new SystemRandom(),
): Promise<ExitCode> {
  const [verb = "", ...rest] = argv[0]?.startsWith("-") ? ["add", ...argv] : argv;
  await verbOf(VERBS, verb, CREDENTIAL_HELP)(rest, machine, random);
  return EXIT.ok;
}

async function add(args: string[], machine: CommandMachine, random: Random): Promise<void> {
  const { values } = parseFlags({ args, options: ADD }, SUBJECTS);
  const {
    name,
    tenants,
    scopes,
    selector: selectors,
    file,
    "password-file": passwordFile,
  } = values;
  if (name === undefined || tenants === undefined || scopes === undefined) {
    throw new CommandError(`--name, --tenants and --scopes are required\n\n${CREDENTIAL_HELP}`);
  }
  const expires = expiryOf(values.expires ?? "never", machine);
  const { token, hash } =
    passwordFile === undefined
      ? newToken(random)
      : {
          token: undefined,
          hash: await hashPassword(await readPassword(passwordFile, machine), random),
        };
  const entry = {
    name,
    hash,
    tenants: listOf(tenants),
    scopes: listOf(scopes),
    selectors,
    expires,
  };
  const alone = explained(
    () => withEntry("", entry),
    (problem) => problem.replace(/^.*?\[0\]\./, "--").replace(/^--selectors\S*/, "--selector:"),
  );
  if (file === undefined) {
    if (token !== undefined) machine.err(`Token, shown only now: ${token}`);
    return machine.out(alone.trimEnd());
  }
  const change = (before: string): string => {
    const after = withEntry(before, entry);
    if (selectors === undefined) refuseWidening(name, parseCredentials(after), machine);
    return after;
  };
  await rewrite(file, await readOrEmpty(file, machine), change, machine, random);
  machine.err(
    `Added "${name}" to ${file}.${token === undefined ? "" : " Its token, shown only now:"}`,
  );
  if (token !== undefined) machine.out(token);
}

/** A rotation that forgets --selector would hand a team the whole tenant. */
function refuseWidening(
  name: string,
  credentials: readonly Credential[],
  machine: CommandMachine,
): void {
  const limited = credentials.filter((one) => one.name === name && one.selectors !== undefined);
  if (limited.length === 0) return;
  const why = `"${name}" has selectors, and this token would see all series. Give --selector again, or use another name`;
  throw new CommandError(`${why}; nothing was changed\n${table(limited, machine)}`);
}

async function list(args: string[], machine: CommandMachine): Promise<void> {
  const { values } = parseFlags({ args, options: { file: TEXT, json: SWITCH } }, SUBJECTS);
  const { credentials } = await load(values.file, machine);
  machine.out(values.json ? JSON.stringify(credentials.map(jsonOf)) : table(credentials, machine));
}

async function revoke(args: string[], machine: CommandMachine, random: Random): Promise<void> {
  const { values } = parseFlags({ args, options: CHOICE }, SUBJECTS);
  const { file, text, credentials } = await load(values.file, machine);
  const places = chosen(credentials, values, machine);
  await rewrite(file, text, (before) => withoutEntries(before, places), machine, random);
  machine.out(`Removed from ${file}:\n${table(at(places, credentials), machine)}`);
}

async function expire(args: string[], machine: CommandMachine, random: Random): Promise<void> {
  const { values } = parseFlags({ args, options: { ...CHOICE, expires: TEXT } }, SUBJECTS);
  if (values.expires === undefined) throw new CommandError("expire needs --expires=WHEN");
  const expires = expiryOf(values.expires, machine);
  const { file, text, credentials } = await load(values.file, machine);
  const places = chosen(credentials, values, machine);
  const after = await rewrite(
    file,
    text,
    (before) => withExpiry(before, places, expires),
    machine,
    random,
  );
  machine.out(`Now in ${file}:\n${table(at(places, parseCredentials(after)), machine)}`);
}

/** The places of the entries that the flags name. It never guesses among several. */
function chosen(
  credentials: readonly Credential[],
  { file, name, id, older = false, all = false }: Choice,
  machine: CommandMachine,
): number[] {
  if (name === undefined && id === undefined) throw new CommandError("--name or --id is required");
  if ([id !== undefined, older, all].filter(Boolean).length > 1) {
    throw new CommandError("give only one of --id, --older and --all");
  }
  const places = credentials.flatMap((one, place) =>
    (name ?? one.name) === one.name && (id ?? idOf(one.hash)) === idOf(one.hash) ? [place] : [],
  );
  const refusal = (why: string, shown: readonly Credential[]): CommandError =>
    new CommandError(`${why}; nothing was changed\n${table(shown, machine)}`);
  if (places.length === 0) throw refusal(`${file} has no such entry`, credentials);
  const found = at(places, credentials);
  if (older && places.length === 1) throw refusal("--older: the name has only one entry", found);
  if (older) return places.slice(0, -1);
  if (all || places.length === 1) return places;
  throw refusal(`${places.length} entries match: add --id=ID, --older or --all`, found);
}

function at(places: readonly number[], credentials: readonly Credential[]): Credential[] {
  return places.flatMap((place) => credentials[place] ?? []);
}

function jsonOf({ hash, name, tenants, scopes, selectorTexts, expiresMs }: Credential) {
  return {
    id: idOf(hash),
    name,
    kind: hash.kind === "sha256" ? "token" : "password",
    tenants: [...tenants],
    scopes: [...scopes],
    selectors: selectorTexts,
    expires: expiresMs === Infinity ? null : secondText(expiresMs),
  };
}

function table(credentials: readonly Credential[], { clock }: CommandMachine): string {
  const titles = ["ID", "NAME", "KIND", "TENANTS", "SCOPES", "EXPIRES", "SELECTORS"];
  const rows = credentials.map((credential) => {
    const { id, name, kind, tenants, scopes, selectors, expires } = jsonOf(credential);
    const until = `${expires ?? "never"}${credential.expiresMs <= clock.nowMs() ? " (expired)" : ""}`;
    return [id, name, kind, tenants.join(","), scopes.join(","), until, selectors.join(" or ")];
  });
  return tableLines(
    titles.map((title) => ({ title })),
    rows,
  ).join("\n");
}

/** As the file holds it; undefined: never. */
function expiryOf(text: string, { clock }: CommandMachine): string | undefined {
  if (text === "never") return undefined;
  const duration = parseDuration(text);
  const nowMs = clock.nowMs();
  const timeMs = "value" in duration ? nowMs + duration.value : parseExpiryMs(text);
  if (timeMs === undefined) {
    throw new CommandError(
      `--expires=${text}: write it like 90d, 2030-01-31, 2030-01-31T12:00:00Z or never`,
    );
  }
  if (timeMs <= nowMs)
    throw new CommandError(`--expires=${text} is not in the future; revoke ends a token now`);
  return secondText(timeMs);
}

async function load(file: string | undefined, machine: CommandMachine) {
  if (file === undefined) throw new CommandError("--file=PATH is required: the credentials file");
  const text = await readFlagFile("--file", file, machine);
  const credentials = explained(
    () => parseCredentials(text),
    (problem) => `${file}: ${problem}`,
  );
  return { file, text, credentials };
}

async function rewrite(
  file: string,
  before: string,
  change: (text: string) => string,
  machine: CommandMachine,
  random: Random,
): Promise<string> {
  const after = explained(
    () => change(before),
    (problem) => `${file}: ${problem}`,
  );
  if (Buffer.byteLength(after) > NAMED_FILE_BYTES_MAX) {
    throw new CommandError(
      `${file} would exceed the ${NAMED_FILE_BYTES_MAX} bytes that a server reads`,
    );
  }
  await asSoleEditor(file, randomId(random), machine.fileSystem, async () => {
    if ((await readOrEmpty(file, machine)) !== before) {
      throw new CommandError(`${file} has just been edited; nothing was changed. Try again`);
    }
    try {
      await overwrite(file, after, machine);
    } catch (error) {
      await overwrite(file, before, machine).catch(() => undefined);
      throw new CommandError(`--file: ${fileProblem(file, error)}`);
    }
  });
  return after;
}

function explained<Result>(work: () => Result, explain: (problem: string) => string): Result {
  try {
    return work();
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
