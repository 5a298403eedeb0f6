/** The route that flushes every ingester of the cluster, and the call behind it. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { OPERATOR } from "../http/access.ts";
import { liftWriteTimeout, tenantsOf } from "../ingester/lifecycle-routes.ts";
import { askIngesters } from "../replication/ask-ingesters.ts";
import type { Instance } from "../ring/instance.ts";
import { FLUSH_ALL_PATH, FLUSH_CALLS } from "../rpc/calls/flush.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "bucket" | "http" | "ingester" | "rings" | "rpc">;

export function serveClusterFlush(
  { bucket, http, ingester, rings, rpc }: Needed,
  clock: Clock,
): void {
  const { lifecycler, member } = ingester;
  rpc.serve(routesOf(FLUSH_CALLS, lifecycler));
  const flushAll = async (tenants: readonly string[]): Promise<Record<string, number>> => {
    const pool = poolOf(FLUSH_CALLS, "ingester", rpc.clientOptions, { clock });
    const flush = async ({ id, address, registeredAtMs }: Instance): Promise<undefined> => {
      const peer = { instanceId: id, address, epochMs: registeredAtMs };
      await (id === member.instance?.id ? lifecycler : pool.clientFor(peer)).flush(tenants);
    };
    const ingesters = { ring: rings.ingester, bucket: bucket.bucketFor("ingester") };
    const { signal } = new AbortController();
    const { awaited, records } = await askIngesters(ingesters, flush, signal).finally(() =>
      pool.close(),
    );
    if (awaited.length > 0)
      throw new OpError("unavailable", `these have not flushed: ${awaited.join("; ")}`);
    return Object.fromEntries(records.map((one) => [one.diskId, one.content?.sequence ?? 0]));
  };
  http.routes((app) => {
    app.post(FLUSH_ALL_PATH, OPERATOR, async (request) => {
      liftWriteTimeout(request);
      return { disks: await flushAll(tenantsOf(request)) };
    });
  });
}
