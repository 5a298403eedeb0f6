/** Counts query cost and rejections in every process, and reads everybody's usage for the page. */
import { OpError } from "../base/errors.ts";
import { Serial } from "../base/serial.ts";
import { listDeletedTenants } from "../blocks/deleted-tenants.ts";
import { TRAFFIC_CALLS } from "../metering/calls.ts";
import { readUsage } from "../metering/report.ts";
import { TrafficMeter, type TrafficStore, trafficStore } from "../metering/traffic-meter.ts";
import type { Machine } from "../process/machine.ts";
import { servesReads } from "../ring/ring-view.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import type { UsagePageSource } from "../ui/usage/usage-page.ts";
import { type Built, type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

export const meteringModule: Module<Parts> = moduleOf<Parts>()(
  "metering",
  ["rings", "rpc", "bucket?", "bucketGate?"],
  ({ machine: plain }, parts) => {
    const machine = { ...plain, logger: plain.logger.child({ component: "metering" }) };
    if (parts.bucket === undefined) return throughIngesters(machine, parts);
    const bucket = parts.bucket.bucketFor("metering");
    const store = trafficStore(bucket);
    parts.rpc.serve(routesOf(TRAFFIC_CALLS, store));
    const meter = new TrafficMeter({ ...machine, store });
    // One report at a time bounds their memory.
    const reports = new Serial();
    const page: UsagePageSource = {
      nowMs: () => machine.clock.nowMs(),
      deletedTenants: (signal) => listDeletedTenants(bucket, signal),
      read: (query, signal) =>
        reports.run(async () => {
          signal.throwIfAborted();
          await meter.save();
          return await readUsage(bucket, query, signal);
        }),
    };
    return { part: { meter, page }, stop: () => meter.stop() };
  },
);

/** For a process that is only a distributor. The meter repeats a batch that fails, mostly with another ingester. */
function throughIngesters(
  { clock, random, logger }: Machine,
  { rings, rpc }: Pick<Parts, "rings" | "rpc">,
): Built<Parts["metering"]> {
  const pool = poolOf(TRAFFIC_CALLS, "ingester", rpc.clientOptions, { clock });
  pool.follow(rings.ingester);
  const store: TrafficStore = {
    addTraffic: async (batch, signal) => {
      const serving = rings.ingester.view.members.filter(servesReads);
      const chosen = serving[random.uint32() % Math.max(1, serving.length)];
      if (chosen === undefined) throw new OpError("unavailable", "no ingester is running");
      const { id: instanceId, address } = chosen.instance;
      await pool.clientFor({ instanceId, address }).addTraffic(batch, signal);
    },
  };
  const meter = new TrafficMeter({ clock, random, logger, store });
  return { part: { meter }, stop: () => meter.stop().finally(() => pool.close()) };
}
