/** Pushes of one counter in each protocol, to one process or to the members of a cluster in turn. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { attributes, DELTA, encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { bodyV1, bodyV2 } from "../testkit/remote-write-v2.ts";
import { type AppFixture, during, newApp } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

export const PROTOCOLS = ["1.0", "2.0", "otlp"] as const;
const CUMULATIVE = 2;
const PROTOBUF = "application/x-protobuf";

export interface Write {
  readonly protocol: (typeof PROTOCOLS)[number] | "otlp-delta";
  readonly name: string;
  readonly labels: Record<string, string>;
  readonly timeMs: number;
  readonly value: number;
  readonly query?: string;
}

function requestOf({ protocol, name, labels, timeMs, value, query = "" }: Write) {
  if (protocol === "1.0" || protocol === "2.0") {
    const series = {
      labels: { __name__: name, ...labels },
      samples: [[timeMs, value] as const],
      exemplars: [{ labels: { trace: "1" }, value, timestamp: timeMs }],
    };
    return protocol === "1.0"
      ? { url: `/api/v1/push?${query}`, type: PROTOBUF, body: bodyV1(series) }
      : {
          url: `/api/v1/write?${query}`,
          type: `${PROTOBUF};proto=io.prometheus.write.v2.Request`,
          body: bodyV2(series),
        };
  }
  const isDelta = protocol === "otlp-delta";
  const point = {
    ...(isDelta && { startTimeUnixNano: nanos(timeMs - 1000) }),
    timeUnixNano: nanos(timeMs),
    asDouble: value,
    attributes: attributes(labels),
  };
  const sum = {
    aggregationTemporality: isDelta ? DELTA : CUMULATIVE,
    isMonotonic: true,
    dataPoints: [point],
  };
  const body = encodeOtlp({ resourceMetrics: [resourceMetrics({}, [{ name, sum }])] });
  return { url: `/otlp/v1/metrics?${query}`, type: PROTOBUF, body };
}

export async function startWrites(t: TestContext, size: 1 | 3, changes: Partial<Limits> = {}) {
  const limits = { ...defaultConfig().limits, ...changes };
  const shared = {
    ...newNetwork(),
    join: ["10.0.0.1"],
    explicit: ["memberlist.join_members"],
    replicationFactor: 1,
    limits,
    multitenancy: true,
  };
  const members: AppFixture[] =
    size === 1
      ? [newApp({ machine: { clock: shared.clock }, config: { limits } })]
      : ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map((id, at) =>
          member(id, at === 0 ? ["all"] : ["distributor"], {
            ...shared,
            memberlist: { nodeName: id },
          }),
        );
  const { clock } = shared;
  for (const { app } of members) await during(clock, app.start());
  t.after(() => during(clock, Promise.all(members.map(({ app }) => app.stop()))));
  await clock.advance(5_000);
  for (const { app } of members)
    assert.equal(app.parts.rings?.distributor.view.members.length, size);
  let turn = 0;
  const ask = (url: string, body?: Uint8Array, type = PROTOBUF) => {
    const { server } = must(members[body ? turn++ % size : 0], "there are so many");
    const headers = { "x-scope-orgid": "t", "content-type": type };
    const post = body && ({ method: "POST", body: Buffer.from(body) } as const);
    return during(clock, server.app.inject({ url, headers, ...post }));
  };
  return {
    nowMs: clock.nowMs(),
    ask,
    /** Resolves to "" if all is stored, and otherwise to the status and the error. */
    send: async (write: Write): Promise<string> => {
      const { url, body, type } = requestOf(write);
      const answer = await ask(url, body, type);
      return answer.statusCode < 300 && answer.body === ""
        ? ""
        : `${answer.statusCode} ${answer.body}`;
    },
    /** Resolves to each series' label values and its value. */
    query: async (expression: string, timeMs: number): Promise<string[]> => {
      const parameters = new URLSearchParams({ query: expression, time: String(timeMs / 1000) });
      const answer = await ask(`/prometheus/api/v1/query?${parameters.toString()}`);
      assert.equal(answer.statusCode, 200, answer.body);
      const { result } = answer.json<{ data: { result: { metric: object; value: unknown[] }[] } }>()
        .data;
      return result
        .map(({ metric, value }) => [...Object.values(metric), value[1]].join(" "))
        .sort();
    },
  };
}
