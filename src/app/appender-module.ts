/** How samples reach the ingesters, from a distributor or a ruler. */
import { instanceId } from "../cluster/ring-names.ts";
import { replicatedPredecessors } from "../replication/push/marker-predecessors.ts";
import { ReplicatedAppender } from "../replication/push/replicated-appender.ts";
import type { Member } from "../ring/ring-view.ts";
import { MARKER_CALLS, type MarkerReader } from "../rpc/calls/markers.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Appender } from "../write/appender.ts";
import { LocalAppender } from "../write/local-appender.ts";
import { newAppenderMetrics } from "../write/metrics.ts";
import { ObservedAppender } from "../write/observed-appender.ts";
import { type FindPredecessors, OvertakenMarkersAppender } from "../write/overtaken-markers.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const appenderModule = module(
  "appender",
  ["cluster", "rings", "rpc", "ingesterRing?", "ingester?"],
  ({ config, machine, registry }, { cluster, rings, rpc, ingester }) => {
    const { clock } = machine;
    const { remoteTimeoutMs } = config.distributor;
    const metrics = newAppenderMetrics(registry);
    const local = ingester?.ingester;
    const lookbackMs = config.querier.lookbackDeltaMs;
    const finish = (appender: Appender, findPredecessors: FindPredecessors): ObservedAppender =>
      new ObservedAppender(new OvertakenMarkersAppender({ appender, findPredecessors, metrics }));
    if (cluster.isSingleProcess && local !== undefined) {
      const appender = new LocalAppender({ ingester: local, clock, metrics, remoteTimeoutMs });
      const findPredecessors: FindPredecessors = async (tenant, markers) =>
        (await local.markerPredecessors(tenant, { markers, lookbackMs })).map((one) =>
          one === null ? [] : [one],
        );
      return { part: finish(appender, findPredecessors) };
    }
    const localId = instanceId("ingester", config, machine.hostName);
    const writer = { ring: rings.ingester, clock, remoteTimeoutMs };
    const appender = new ReplicatedAppender({
      ...writer,
      clientFor: rpc.ingesterFor,
      localId,
      metrics,
    });
    const pool = poolOf(MARKER_CALLS, "ingester", rpc.clientOptions, { clock });
    pool.follow(rings.ingester);
    const clientFor = ({ instance: { id, address } }: Member): MarkerReader =>
      local !== undefined && id === localId ? local : pool.clientFor({ instanceId: id, address });
    const stop = async (): Promise<void> => {
      appender.flush();
      await pool.close();
    };
    return {
      part: finish(appender, replicatedPredecessors({ ...writer, clientFor, lookbackMs })),
      stop,
    };
  },
);
