/** Counts query cost and rejections in every process, and reads everybody's usage for the page. */
import { Serial } from "../base/serial.ts";
import { readUsage } from "../metering/report.ts";
import { TrafficMeter } from "../metering/traffic-meter.ts";
import type { UsagePageSource } from "../ui/usage/usage-page.ts";
import { type Module, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";

export const meteringModule: Module<Parts> = moduleOf<Parts>()(
  "metering",
  ["bucket", "bucketGate"],
  ({ machine }, parts) => {
    const bucket = parts.bucket.bucketFor("metering");
    const logger = machine.logger.child({ component: "metering" });
    const meter = new TrafficMeter({ ...machine, logger, bucket });
    // One report at a time bounds their memory.
    const reports = new Serial();
    const page: UsagePageSource = {
      nowMs: () => machine.clock.nowMs(),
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
