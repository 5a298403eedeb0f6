/** Gossip cannot show that TLS settings do not match, so a starting member tries a call (decision 0031). */
import type { Clock } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { STATUS_CALLS } from "../rpc/calls/status.ts";
import type { RpcClientOptions } from "../rpc/http/options.ts";
import { mayBeTlsRefusal, type Peer } from "../rpc/http/peer-error.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { startsById } from "./first-heartbeats.ts";
import { others, parseMeta } from "./members.ts";

const PEERS_MAX = 5;
const RETRY_MS = 1_000;

interface Dependencies {
  readonly gossip: Gossip;
  readonly rings: readonly Pick<RingWatch, "view">[];
  readonly options: RpcClientOptions;
  readonly clock: Clock;
}

/** Resolves once a running member accepts a call, or none refuses one. Until then, `onRefused` gets the reason every second. */
export async function untilAccepted(
  deps: Dependencies,
  onRefused: (text: string) => void,
): Promise<void> {
  for (let text = await refusal(deps); text !== undefined; text = await refusal(deps)) {
    onRefused(text);
    await new Promise<void>((resolve) => void deps.clock.after(RETRY_MS, resolve));
  }
}

async function refusal(deps: Dependencies): Promise<string | undefined> {
  const { gossip, options, clock } = deps;
  const metas = others(gossip).map(({ meta }) => parseMeta(meta));
  const hasTls = options.tls !== undefined || metas.some((meta) => "tls" in meta);
  if (!hasTls) return undefined;
  const pool = poolOf(STATUS_CALLS, "member", () => options, { clock });
  const results = await Promise.allSettled(
    runningPeers(deps).map((peer) => pool.clientFor(peer).time()),
  );
  await pool.close();
  if (results.some(({ status }) => status === "fulfilled")) return undefined;
  const refused = results
    .map((result): unknown => (result as PromiseRejectedResult).reason)
    .find((error) => error instanceof OpError && mayBeTlsRefusal(error));
  if (refused === undefined) return undefined;
  return `the other members refuse its RPC calls: ${errorMessage(refused)}. Compare -server.rpc-tls-* and -ingester.client.tls-* with theirs`;
}

/** An entry that no live process has renewed may have a proxy at its address, which closes connections too. */
function runningPeers({ gossip, rings }: Dependencies): Peer[] {
  const startsMs = startsById(others(gossip));
  const peers = rings
    .flatMap(({ view }) => view.members.map(({ instance }) => instance))
    .filter(
      ({ id, serving, heartbeatMs }) => serving && heartbeatMs >= (startsMs.get(id) ?? Infinity),
    )
    .map(({ id, address }): [string, Peer] => [address, { instanceId: id, address }]);
  return [...new Map(peers).values()].slice(0, PEERS_MAX);
}
