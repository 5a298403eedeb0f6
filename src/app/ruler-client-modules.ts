/** How any process reaches all rulers. */
import { instanceId } from "../cluster/ring-names.ts";
import { ALL_RULER_CALLS } from "../rpc/calls/ruler.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { rulerCallMetrics } from "../rpc/metrics.ts";
import type { RuleConfigService, RulerClient } from "../rpc/ruler.ts";
import { AllRulers, askOne } from "../ruler/all-rulers.ts";
import { RulerRing } from "../ruler/ruler-ring.ts";
import { moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

export const rulerPeersModule = module(
  "rulerPeers",
  ["cluster", "rings", "rpc"],
  ({ machine, registry }, parts) => {
    const { cluster, rings, rpc } = parts;
    const ring = new RulerRing(rings.ruler, cluster.rulerReachability);
    const deps = { clock: machine.clock, metrics: rulerCallMetrics(registry) };
    const pool = poolOf(ALL_RULER_CALLS, "ruler", rpc.clientOptions, deps);
    pool.follow(rings.ruler);
    const live = (exceptId?: string) =>
      new Map(
        ring.live
          .filter(({ instance }) => instance.id !== exceptId)
          .map(({ instance: { id, address } }) => [
            id,
            pool.clientFor({ instanceId: id, address }),
          ]),
      );
    return { part: { live, exist: () => !ring.isEmpty }, stop: () => pool.close() };
  },
);

export const rulersModule = module(
  "rulers",
  ["rulerPeers", "ruler?"],
  ({ config, machine }, { rulerPeers, ruler }) => {
    const own = instanceId("ruler", config, machine.hostName);
    const clients = (): Map<string, RulerClient> =>
      ruler === undefined
        ? rulerPeers.live()
        : new Map<string, RulerClient>([[own, ruler], ...rulerPeers.live(own)]);
    return { part: new AllRulers({ clients, hasRulers: rulerPeers.exist }) };
  },
);

/** For a process without a ruler, whose own settings may name other rule storage than the rulers use. */
export function forwardedConfig({ live }: Parts["rulerPeers"]): RuleConfigService {
  return {
    config: (tenant, request) => askOne(live(), tenant, (ruler) => ruler.config(tenant, request)),
  };
}
