import type { IngesterClient } from "../rpc/ingester.ts";
import { Writers, type WritersQuery, type WritersSource, writersFrame } from "../rpc/writers.ts";

/** Single-process mode: the process's own ingester is the quorum. */
export function localWriters(ingester: Pick<IngesterClient, "lastSamples">): WritersSource {
  const ask = async (query: WritersQuery): Promise<Writers> =>
    new Writers(await ingester.lastSamples(query.tenant, writersFrame(query)));
  return { ofOne: ask, ofQuorum: ask };
}
