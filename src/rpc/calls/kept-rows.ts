/** A distributor that stops passes the kept rows of an HA standby to another with this call (docs/internals/formats/ha-replica.md#kept-pushes). */
import * as z from "zod";
import { decodePushFrame, encodePushFrame } from "../../wire/push-frame.ts";
import type { Calls } from "../http/call.ts";
import { jsonResponse } from "../http/codecs.ts";
import { malformed, parsed } from "../http/messages.ts";
import type { SeriesBatch } from "../ingester.ts";

const words = z.array(z.uint32());

const head = z.object({
  pair: z.object({ cluster: z.string(), replica: z.string() }),
  /** This much time has passed since the push arrived. */
  ageMs: z.number(),
  /** Each row has a ring token, and an origin if relabelling may have merged series. */
  tokens: words,
  merges: z.object({ origins: words, rules: z.array(z.string()) }).optional(),
});

export interface HandedRows extends z.infer<typeof head> {
  /** Each row has one sample, and its labels. */
  readonly rows: SeriesBatch;
}

export interface RowKeeper {
  /** Resolves to false if there is no memory for the rows. */
  keep(tenant: string, handed: HandedRows): Promise<boolean>;
}

export function keptRowCalls(timeoutMs: number): Calls<RowKeeper> {
  return {
    keep: {
      path: "distributor/kept-rows",
      operation: "/muninn.Distributor/KeptRows",
      timeoutMs,
      responseMaxBytes: 2 ** 20,
      request: {
        forTenant: true,
        encode: ([tenant, { rows, ...rest }]) => {
          const line = Buffer.from(`${JSON.stringify(rest)}\n`);
          return { tenant, body: Buffer.concat([line, encodePushFrame(rows)]) };
        },
        decode: ({ tenant, body }) => {
          const start = body.indexOf("\n") + 1;
          const rest = parsed("request", head, body.subarray(0, start));
          // The rows outlive the body, and a Buffer's slices would be views of it.
          const rows = decodePushFrame(new Uint8Array(body.subarray(start)));
          if ("malformed" in rows) throw malformed("request", rows.malformed);
          if (rows.labels === undefined || rows.seriesCount !== rest.tokens.length)
            throw malformed("request", "a row lacks its labels or its token");
          return [tenant, { ...rest, rows }];
        },
      },
      response: jsonResponse(z.boolean()),
    },
  };
}
