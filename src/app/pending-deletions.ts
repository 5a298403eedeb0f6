/** How a distributor learns of pending series deletions. It may have no bucket, and then asks an ingester. */
import { KNOWN_DELETIONS_DEFAULTS } from "../blocks/deletions/known-deletions.ts";
import type { SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import { PendingDeletionsAppender } from "../distributor/pending-deletions.ts";
import type { Context } from "../process/context.ts";
import { servesReads } from "../ring/ring-view.ts";
import { DELETION_LIST_CALLS } from "../rpc/calls/deletions.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Appender } from "../write/appender.ts";
import type { Parts } from "./parts.ts";

const ASKED_MAX = 2;

type Needed = Pick<Parts, "appender" | "rings" | "rpc"> & Partial<Pick<Parts, "deletions">>;

export function withPendingDeletions(
  { machine: { clock, random } }: Context,
  { appender, rings, rpc, deletions }: Needed,
): { appender: Appender; close: () => Promise<void> } {
  if (deletions !== undefined) {
    const read = (tenant: string): Promise<readonly SeriesDeletion[]> =>
      deletions.pendingOf(tenant);
    const checking = new PendingDeletionsAppender({ appender, clock, read, keptForMs: () => 0 });
    return { appender: checking, close: async () => undefined };
  }
  const pool = poolOf(DELETION_LIST_CALLS, "ingester", rpc.clientOptions, { clock });
  pool.follow(rings.ingester);
  const { refreshPeriodMs, disabledPeriodMs } = KNOWN_DELETIONS_DEFAULTS;
  const checking = new PendingDeletionsAppender({
    appender,
    clock,
    keptForMs: ({ adminApiEnabled }) => (adminApiEnabled ? refreshPeriodMs : disabledPeriodMs),
    read: async (tenant) => {
      // Several at once, so that one that is down or runs 0.4.0 hides no request.
      const serving = rings.ingester.view.members.filter(servesReads);
      const first = random.uint32() % Math.max(1, serving.length);
      const asked = [...serving.slice(first), ...serving.slice(0, first)].slice(0, ASKED_MAX);
      return await Promise.any(
        asked.map(({ instance: { id: instanceId, address } }) =>
          pool.clientFor({ instanceId, address }).pendingDeletions(tenant),
        ),
      );
    },
  });
  return { appender: checking, close: () => pool.close() };
}
