/** The words after `muninn tool ring <verb>`: flags with two dashes, read by node:util. */
import { parseDuration } from "../../../base/options/duration.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import {
  ACCESS_FLAGS,
  type AccessValues,
  checkedUrl,
  DEFAULT_URL,
  memberClient,
} from "../member-access.ts";
import { parseFlags } from "../words.ts";
import { RING_NAMES, RingClient, type RingName } from "./ring-client.ts";

export interface RingArguments {
  readonly ring: RingName;
  /** No --ring-name was given. */
  readonly isRingDefault: boolean;
  /** At least one. */
  readonly clients: readonly RingClient[];
  readonly json: boolean;
  readonly instanceId: string | undefined;
  readonly address: string | undefined;
  readonly force: boolean;
  readonly dryRun: boolean;
  readonly onlyReady: boolean;
  readonly timeoutMs: number;
}

const MEMBERS = {
  ...ACCESS_FLAGS,
  url: { type: "string", multiple: true },
  json: { type: "boolean", default: false },
} as const;

const COMMON = { ...MEMBERS, "ring-name": { type: "string" } } as const;

const WAIT = {
  ...MEMBERS,
  ready: { type: "boolean", default: false },
  timeout: { type: "string", default: "30m" },
} as const;

const EVICT = {
  ...COMMON,
  "instance-id": { type: "string" },
  address: { type: "string" },
  force: { type: "boolean", default: false },
  "dry-run": { type: "boolean", default: false },
  timeout: { type: "string", default: "30s" },
} as const;

const SUBJECTS = ["instance-id", "ring-name"];

/** Throws a CommandError about words that make no sense. */
export async function parseRingArguments(
  verb: string,
  argv: readonly string[],
  machine: Pick<CommandMachine, "env" | "http" | "fileSystem" | "err">,
): Promise<RingArguments> {
  const options = { evict: EVICT, wait: WAIT }[verb] ?? COMMON;
  const values = parseFlags({ args: [...argv], options }, SUBJECTS).values as unknown as Values;
  const ring = RING_NAMES.find((known) => known === (values["ring-name"] ?? "ingester"));
  if (ring === undefined) {
    throw new CommandError(
      `--ring-name=${values["ring-name"]}: no such ring; there are ${RING_NAMES.join(", ")}`,
    );
  }
  const http = await memberClient(values, machine);
  const urls = values.url ?? machine.env["MUNINN_URL"]?.split(",") ?? [DEFAULT_URL];
  return {
    ring,
    isRingDefault: values["ring-name"] === undefined,
    clients: urls.map((url) => new RingClient(checkedUrl(url.trim()), ring, http)),
    json: values.json,
    instanceId: values["instance-id"],
    address: values.address,
    force: values.force ?? false,
    dryRun: values["dry-run"] ?? false,
    onlyReady: values.ready ?? false,
    timeoutMs: timeoutOf(values.timeout ?? "0s"),
  };
}

interface Values extends AccessValues {
  readonly url?: string[];
  readonly "ring-name"?: string;
  readonly ready?: boolean;
  readonly json: boolean;
  readonly "instance-id"?: string;
  readonly address?: string;
  readonly force?: boolean;
  readonly "dry-run"?: boolean;
  readonly timeout?: string;
}

function timeoutOf(text: string): number {
  const parsed = parseDuration(text);
  if ("problem" in parsed) throw new CommandError(`--timeout: ${parsed.problem}`);
  if (parsed.value < 0) throw new CommandError(`--timeout: ${text} must not be negative`);
  return parsed.value;
}
