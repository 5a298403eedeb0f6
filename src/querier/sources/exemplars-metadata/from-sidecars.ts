import type { Clock } from "../../../base/clock.ts";
import { errorMessage, OpError } from "../../../base/errors.ts";
import { type Member, shownState } from "../../../ring/ring-view.ts";
import type { ExemplarMetadataReads } from "../../../rpc/exemplars-metadata.ts";
import { isClientError } from "../../../rpc/request-faults.ts";
import type { KnownSidecar } from "../../../rpc/sidecar.ts";
import { describeSidecar, isServing, planSidecars } from "../sidecars/sidecar-plan.ts";
import type { ExemplarMetadataSource } from "./source.ts";

/** Above the sidecar's own timeout and well below the query's, to allow a partial response. */
const TIMEOUT_MS = 15_000;

export interface FromSidecarsDependencies {
  readonly sidecars: { of(tenant: string): readonly KnownSidecar[] };
  readonly clientFor: (member: Member) => ExemplarMetadataReads;
  readonly clock: Clock;
}

/** Sidecars have no replicas: if a matching one is unavailable, the request fails, or warns if it accepts a partial response. */
export function fromSidecars({
  sidecars,
  clientFor,
  clock,
}: FromSidecarsDependencies): ExemplarMetadataSource {
  return async (tenant, request, read) => {
    const { signal, partial, warn } = request;
    const { reads } = planSidecars(sidecars.of(tenant), request);
    const readOne = async ({ sidecar }: (typeof reads)[number]): Promise<Uint8Array[]> => {
      const { member } = sidecar;
      const late = new AbortController();
      const timer = clock.after(TIMEOUT_MS, () =>
        late.abort(new OpError("sidecar-unavailable", `no response within ${TIMEOUT_MS} ms`)),
      );
      try {
        if (!isServing(member))
          throw new OpError("sidecar-unavailable", `it is ${shownState(member)}`);
        const either = AbortSignal.any([late.signal, ...(signal ? [signal] : [])]);
        return [await read(clientFor(member), either)];
      } catch (error) {
        signal?.throwIfAborted();
        if (!(error instanceof OpError) || isClientError(error)) throw error;
        const why = `${describeSidecar(sidecar)}: ${errorMessage(error)}`;
        if (partial !== "accepted") {
          const message = `exemplars would be missing: ${why}; set partial_response=true to accept an incomplete result`;
          throw new OpError("sidecar-unavailable", message, {}, { cause: error });
        }
        warn?.(`exemplars or metadata may be missing: ${why}`);
        return [];
      } finally {
        timer.cancel();
      }
    };
    return (await Promise.all(reads.map(readOne))).flat();
  };
}
