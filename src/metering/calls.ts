/** A distributor has no bucket, so an ingester stores what it has counted. */
import * as z from "zod";
import type { Calls } from "../rpc/http/call.ts";
import { NO_CONTENT } from "../rpc/http/codecs.ts";
import { parsed } from "../rpc/http/messages.ts";
import { TENANT_TRAFFIC } from "./records.ts";
import type { TrafficStore } from "./traffic-meter.ts";

const batchSchema = z.object({
  day: z.iso.date(),
  run: z.string(),
  sequence: z.number(),
  tenants: z.array(TENANT_TRAFFIC),
});

export const TRAFFIC_CALLS: Calls<TrafficStore> = {
  addTraffic: {
    path: "ingester/add-traffic",
    operation: "/muninn.Ingester/AddTraffic",
    timeoutMs: 30_000,
    request: {
      forTenant: false,
      encode: ([batch, signal]) => ({ body: JSON.stringify(batch), signal }),
      decode: ({ body, signal }) => [parsed("request", batchSchema, body), signal],
    },
    response: NO_CONTENT,
  },
};
