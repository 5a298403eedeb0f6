/** Asks the owners of some series about the samples before their stale markers. A quorum has seen every acknowledged sample. */
import { OpError } from "../../base/errors.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { MarkerReader, Predecessor } from "../../rpc/calls/markers.ts";
import type { FindPredecessors } from "../../write/overtaken-markers.ts";
import { type QuorumWriterDependencies, writeToQuorum } from "../write.ts";
import type { Target } from "./plan.ts";

export interface MarkerPredecessorsDependencies extends QuorumWriterDependencies {
  readonly clientFor: (member: Member) => MarkerReader;
  readonly lookbackMs: number;
}

export function replicatedPredecessors(deps: MarkerPredecessorsDependencies): FindPredecessors {
  const { clientFor, lookbackMs } = deps;
  return async (tenant, all, limits) => {
    const found = all.map((): Predecessor[] => []);
    const send = async ({ member, rows }: Target): Promise<void> => {
      const asked = rows === undefined ? all : Array.from(rows).flatMap((row) => all[row] ?? []);
      const markers = asked.map(({ id, timeMs }) => ({ id, timeMs }));
      const response = await clientFor(member)
        .markerPredecessors(tenant, { markers, lookbackMs })
        .catch(noneIfUnknown);
      response.forEach((one, at) => {
        if (one !== null) found[rows?.[at] ?? at]?.push(one);
      });
    };
    const tokens = Uint32Array.from(all, ({ token }) => token);
    const shardSize = limits.ingestionTenantShardSize;
    await writeToQuorum({ tenant, shardSize, tokens, attempt: (plan) => ({ plan, send }) }, deps);
    return found;
  };
}

/** An ingester of 0.5.0 lacks the call, and a retry would only delay the push. */
function noneIfUnknown(error: unknown): [] {
  if (error instanceof OpError && error.code === "not-found") return [];
  throw error;
}
