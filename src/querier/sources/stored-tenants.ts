/** Lists the tenants that have data anywhere. Nothing is cached, so a tenant counts from its first sample. */
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/deadline.ts";
import { OpError } from "../../base/errors.ts";
import { SharedRounds } from "../../base/shared-rounds.ts";
import type { DeletedTenants } from "../../blocks/deleted-tenants.ts";
import { listTenants } from "../../blocks/tenants.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { planReads } from "../../replication/completeness.ts";
import { readIngestersOnly } from "../../replication/read.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { IngesterClient } from "../../rpc/ingester.ts";
import type { IngesterRing } from "./ingesters/every-ingester.ts";

const WAIT_MS = 30_000;

export interface StoredTenantsDependencies {
  readonly ring: IngesterRing;
  readonly clientFor: (member: Member) => Pick<IngesterClient, "allUserStats">;
  /** A cluster of sidecars needs none. */
  readonly lacksIngesters: () => boolean;
  readonly sidecarTenants: () => readonly string[];
  readonly bucket: Bucket;
  readonly deletedTenants: Pick<DeletedTenants, "isHidden">;
  readonly clock: Clock;
}

/** The returned function rejects if a tenant may be missing from its list. */
export function storedTenants(deps: StoredTenantsDependencies): () => Promise<string[]> {
  const rounds = new SharedRounds<string[]>(deps.clock);
  return async () => {
    const ended = new AbortController();
    const listing = rounds.get("", ended.signal, (signal) => list(deps, signal));
    const tenants = await within(deps.clock, WAIT_MS, listing);
    if (tenants !== undefined) return tenants;
    ended.abort();
    throw unlisted(`the ingesters or the bucket did not respond in ${WAIT_MS / 1000} s`);
  };
}

async function list(deps: StoredTenantsDependencies, signal: AbortSignal): Promise<string[]> {
  // In the order in which data moves, so that an upload in between hides no tenant.
  const recent = deps.lacksIngesters() ? [] : await inIngesters(deps, signal);
  const all = new Set([
    ...recent,
    ...deps.sidecarTenants(),
    ...(await listTenants(deps.bucket, signal)),
  ]);
  const shown: string[] = [];
  for (const tenant of all) if (!(await deps.deletedTenants.isHidden(tenant))) shown.push(tenant);
  return shown;
}

async function inIngesters(
  { ring, clientFor }: StoredTenantsDependencies,
  signal: AbortSignal,
): Promise<string[]> {
  const { results, absent, incomplete, stale } = await readIngestersOnly(
    {
      plan: () => planReads(ring.view(), ring.retainedSinceMs?.()),
      call: (member, either) => clientFor(member).allUserStats(either),
      signal,
    },
    ring,
  );
  // If every ingester has responded, what is missing is lost, and waiting would not list it.
  const doubt = stale ?? (absent === undefined ? undefined : incomplete);
  if (doubt !== undefined) throw unlisted(doubt);
  return [...results.values()].flatMap((stats) => stats.map(({ tenant }) => tenant));
}

function unlisted(why: string): OpError {
  return new OpError("tenants-unlisted", `not all tenants can be listed: ${why}`);
}
