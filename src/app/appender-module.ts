/** How samples reach the ingesters, from a distributor or a ruler. */
import { instanceId } from "../cluster/ring-names.ts";
import { ReplicatedAppender } from "../replication/push/replicated-appender.ts";
import { LocalAppender } from "../write/local-appender.ts";
import { newAppenderMetrics } from "../write/metrics.ts";
import { ObservedAppender } from "../write/observed-appender.ts";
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
    const appender =
      cluster.isSingleProcess && ingester !== undefined
        ? new LocalAppender({ ingester: ingester.ingester, clock, metrics, remoteTimeoutMs })
        : new ReplicatedAppender({
            ring: rings.ingester,
            clientFor: rpc.ingesterFor,
            localId: instanceId("ingester", config, machine.hostName),
            clock,
            metrics,
            remoteTimeoutMs,
          });
    const stop = async (): Promise<void> => {
      if (appender instanceof ReplicatedAppender) appender.flush();
    };
    return { part: new ObservedAppender(appender), stop };
  },
);
