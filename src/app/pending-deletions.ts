/** How a distributor learns of series deletions. It may have no bucket, and then asks an ingester. */
import { readDeletionHistory, readRefusingDeletions } from "../blocks/deletions/deletions-store.ts";
import type { DeletionChange, SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import { DeletionLists } from "../distributor/deletion-lists.ts";
import { PendingDeletionsAppender } from "../distributor/pending-deletions.ts";
import { servesReads } from "../ring/ring-view.ts";
import {
  DELETION_CHANGE_CALLS,
  DELETION_LIST_CALLS,
  type DeletionLister,
} from "../rpc/calls/deletions.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const ASKED_MAX = 2;

export const pendingDeletionsModule = moduleOf<Parts>()(
  "pendingDeletions",
  ["appender", "rings", "rpc", "bucket?"],
  ({ machine: { clock, random, logger } }, { appender, rings, rpc, bucket }) => {
    const pool = poolOf(DELETION_LIST_CALLS, "ingester", rpc.clientOptions, { clock });
    pool.follow(rings.ingester);
    const askIngesters = async (
      call: keyof DeletionLister,
      tenant: string,
    ): Promise<readonly SeriesDeletion[]> => {
      // Several at once, so that one that is down hides no request.
      const serving = rings.ingester.view.members.filter(servesReads);
      const first = random.uint32() % Math.max(1, serving.length);
      const asked = [...serving.slice(first), ...serving.slice(0, first)].slice(0, ASKED_MAX);
      return await Promise.any(
        asked.map(({ instance: { id: instanceId, address } }) =>
          pool.clientFor({ instanceId, address })[call](tenant),
        ),
      );
    };
    const own = bucket?.bucketFor("querier");
    const listsOf = (
      call: keyof DeletionLister,
      read: typeof readRefusingDeletions,
    ): DeletionLists =>
      new DeletionLists({
        clock,
        logger: logger.child({ component: "distributor" }),
        read: (tenant) => (own === undefined ? askIngesters(call, tenant) : read(own, tenant)),
      });
    const pending = listsOf("pendingDeletions", readRefusingDeletions);
    const history = listsOf("deletionHistory", readDeletionHistory);
    const learn = (tenant: string, { added = [], ended = [] }: DeletionChange): void => {
      pending.learn(tenant, { added, ended });
      history.learn(tenant, { added });
    };
    rpc.serve(
      routesOf(DELETION_CHANGE_CALLS, {
        deletionsChanged: async (tenant, change) => learn(tenant, change),
      }),
    );
    const part = { appender: new PendingDeletionsAppender({ appender, pending }), history, learn };
    return { part, stop: () => pool.close() };
  },
);
