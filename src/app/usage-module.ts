/** Records which metrics are read, in every process that serves queries or rules. */
import * as z from "zod";
import { parseMeta } from "../cluster/members.ts";
import type { Gossip } from "../gossip/gossip.ts";
import { isGone } from "../gossip/membership/member.ts";
import { UsageRecorder } from "../usage/recorder.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const READER_TARGETS = new Set(["all", "querier", "query-frontend", "ruler"]);

/** Comes right after `cluster`: peers expect a new member in the roster, however long its WAL replay takes. */
export const usageModule: Module<Parts> = moduleOf<Parts>()(
  "metricUsage",
  ["bucket", "deletedTenants", "cluster", "manifest?"],
  ({ machine }, { bucket, deletedTenants, manifest, cluster: { gossip } }) => {
    const part = new UsageRecorder({
      ...machine,
      logger: machine.logger.child({ component: "metric-usage" }),
      bucket: bucket.bucketFor("metric-usage"),
      deletedTenants,
      unregistered: manifest?.section("unregistered_reads", z.literal(true)),
      name: () => gossip?.status.nodeName ?? machine.hostName,
      peers: () => (gossip === undefined ? [] : readingPeers(gossip)),
    });
    return { part, start: () => part.start(), stop: () => part.stop() };
  },
);

/** From gossip, because query frontends are in no ring. */
function readingPeers(gossip: Gossip): string[] {
  const own = gossip.status.nodeName;
  return gossip.members
    .filter((member) => member.name !== own && !isGone(member))
    .filter(({ meta }) =>
      (parseMeta(meta)["role"] ?? "").split(",").some((target) => READER_TARGETS.has(target)),
    )
    .map(({ name }) => name);
}
