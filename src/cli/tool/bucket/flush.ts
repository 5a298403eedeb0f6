/** Has the ingesters upload their samples, for a tool that reads only the bucket and promises everything. */
import * as z from "zod";
import { errorMessage } from "../../../base/errors.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import { type DiskRecord, readRecords } from "../../../replication/disk-record.ts";
import { FLUSH_ALL_PATH, FLUSH_TIMEOUT_MS } from "../../../rpc/calls/flush.ts";
import type { HttpClient } from "../../../sys/http-client.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import { reasonOf } from "../import/upload-client.ts";
import { ACCESS_FLAGS, type AccessValues, checkedUrl, memberClient } from "../member-access.ts";
import { harmless, some } from "../table.ts";

export const FLUSH_FLAGS = {
  ...ACCESS_FLAGS,
  url: { type: "string" },
  "no-flush": { type: "boolean" },
} as const;

type FlushValues = AccessValues & {
  readonly url?: string | undefined;
  readonly "no-flush"?: boolean | undefined;
};

/** Resolves to the reason why the bucket may still lack samples, with the cure. */
export type Flush = (bucket: Bucket, tenant?: string) => Promise<string | undefined>;

const FLUSHED = z.object({ disks: z.record(z.string(), z.number()) });
/** A URL from the bucket must not send the operator's token to another machine. */
const LOCAL_URL = /^https?:\/\/(?:localhost|127\.0\.0\.1|\[::1\]):\d+(?:\/|$)/;

/** Undefined if only the bucket is wanted. `unusedBy` names a mode that never flushes, and so takes none of the flags. */
export async function flushOf(
  values: FlushValues,
  machine: CommandMachine,
  unusedBy?: string,
): Promise<Flush | undefined> {
  const mode = unusedBy ?? (values["no-flush"] ? "--no-flush" : undefined);
  if (mode !== undefined) {
    const flag = Object.keys(FLUSH_FLAGS).find((name) => name in values && `--${name}` !== mode);
    if (flag !== undefined) throw new CommandError(`--${flag} has no effect with ${mode}`);
    return undefined;
  }
  const given = values.url ?? (machine.env["MUNINN_URL"]?.split(",")[0] || undefined);
  const named = given === undefined ? undefined : [checkedUrl(given).replace(/\/+$/, "")];
  const http = await memberClient(values, machine);
  return async (bucket, tenant) => {
    const open = (await recordsOf(bucket)).filter(({ content }) => content?.flushed === false);
    if (open.length === 0) return undefined;
    const local = open
      .flatMap(({ content }) => content?.url ?? [])
      .filter((url) => LOCAL_URL.test(url));
    const failures: string[] = [];
    for (const url of new Set(named ?? local)) {
      machine.err(`Flushing the ingesters through ${harmless(url)}`);
      const failure = await flushThrough({ url, http, tenant }, bucket, open);
      if (failure === undefined) return undefined;
      failures.push(`${url}: ${failure}`);
    }
    const names = some(open.map(({ content }) => content?.id ?? ""));
    return `samples that only the ingesters have (${names}), which could not be flushed: ${failures[0] ?? "the address of none is known"}. Start any that is stopped, and pass the HTTP address of one as --url, with an admin token if it needs one. To do without these samples, pass --no-flush`;
  };
}

/** Returns why it failed, if it did. */
async function flushThrough(
  { url, http, tenant }: { url: string; http: HttpClient; tenant: string | undefined },
  bucket: Bucket,
  open: readonly DiskRecord[],
): Promise<string | undefined> {
  const query = tenant === undefined ? "" : `?${new URLSearchParams({ tenant }).toString()}`;
  const answer = await http
    .request({
      method: "POST",
      url: url + FLUSH_ALL_PATH + query,
      accept: "application/json",
      // The server's deadline comes first, so that its response names the slow ingester.
      timeoutMs: FLUSH_TIMEOUT_MS + 60_000,
    })
    .catch((error: unknown) => ({ status: 0, body: errorMessage(error) }));
  const disks = FLUSHED.safeParse(tryParseJson(answer.body)).data?.disks;
  if (answer.status === 404) return "it runs no ingester, or an older release";
  if (answer.status !== 200 || disks === undefined) return reasonOf(answer);
  // A record's sequence rises with each upload, so it tells the ingesters' bucket from a copy and from another.
  const stored = new Map((await recordsOf(bucket)).map((one) => [one.diskId, one.content]));
  const hasArrived = ({ diskId }: DiskRecord): boolean =>
    (stored.get(diskId)?.sequence ?? Infinity) >= (disks[diskId] ?? Infinity);
  return open.every(hasArrived)
    ? undefined
    : `its ingesters use another bucket than ${bucket.name}`;
}

export async function recordsOf(bucket: Bucket): Promise<DiskRecord[]> {
  const { signal } = new AbortController();
  return [...(await readRecords(bucket, new Map(), () => true, signal)).values()];
}
