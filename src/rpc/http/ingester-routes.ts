import type { IngesterClient } from "../ingester.ts";
import { answerJson } from "./answer-json.ts";
import { listAnswer } from "./list-answer.ts";
import {
  decodeLabelsRequest,
  decodeLabelValuesRequest,
  decodeSelectRequest,
  decodeSeriesRequest,
  decodeStatisticsRequest,
  encodePushAnswer,
} from "./messages.ts";
import { type IngesterCall, OPERATIONS, PATHS } from "./protocol.ts";
import type { RpcAnswer, RpcRoute } from "./rpc-route.ts";
import { statisticsAnswer } from "./statistics-answer.ts";

const DONE: RpcAnswer = { kind: "done" };

/** An ingester of this process, for the distributors and queriers of others. */
export function ingesterRoutes(ingester: IngesterClient): RpcRoute[] {
  return [
    {
      // A push goes on when its caller is gone: it is nearly done, and its rows are wanted.
      ...forTenant("push", async ({ tenant, body }) => {
        const answer = await ingester.pushFrame(tenant, body);
        const isAllStored = answer.unknownSeries.length === 0 && answer.rejected.length === 0;
        return isAllStored ? DONE : json(encodePushAnswer(answer));
      }),
      isStreamed: true,
      isPush: true,
    },
    forTenant("select", async ({ tenant, body, signal }) => ({
      kind: "series",
      set: await ingester.select(tenant, decodeSelectRequest(body, signal)),
    })),
    forTenant("labelNames", async ({ tenant, body, signal }) =>
      listAnswer(await ingester.labelNames(tenant, decodeLabelsRequest(body, signal))),
    ),
    forTenant("labelValues", async ({ tenant, body, signal }) => {
      const { name, request } = decodeLabelValuesRequest(body, signal);
      return listAnswer(await ingester.labelValues(tenant, name, request));
    }),
    forTenant("series", async ({ tenant, body, signal }) => ({
      kind: "series",
      set: await ingester.series(tenant, decodeSeriesRequest(body, signal)),
    })),
    forTenant("labelStatistics", async ({ tenant, body, signal }) =>
      statisticsAnswer(
        await ingester.labelStatistics(tenant, decodeStatisticsRequest(body, signal)),
      ),
    ),
    forTenant("lastSamples", async ({ tenant, body, signal }) => {
      const last = await ingester.lastSamples(tenant, body, signal);
      const bytes = new Uint8Array(last.buffer, last.byteOffset, last.byteLength);
      return { kind: "bytes", bytes, preamble: "" };
    }),
    forTenant("lateSamples", async ({ tenant, signal }) =>
      jsonOf(await ingester.lateSamples(tenant, signal)),
    ),
    {
      ...forTenant("userStats", async ({ signal }) => jsonOf(await ingester.allUserStats(signal))),
      forTenant: false,
    },
  ];
}

function forTenant(call: IngesterCall, answer: RpcRoute["answer"]): RpcRoute {
  const operation = OPERATIONS[call];
  return {
    method: "POST",
    path: PATHS[call],
    operation,
    forTenant: true,
    ownsAnswer: true,
    answer,
  };
}

function json(text: string): RpcAnswer {
  return { kind: "json", text };
}

function jsonOf(value: unknown): RpcAnswer {
  return json(answerJson(value));
}
