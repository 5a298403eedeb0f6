/** Rules that ask for much, under a memory limit and with restarts. Needs root. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { encodeBody, WRITE_HEADERS } from "../../e2e/harness/remote-write.ts";
import type { GroupStatus } from "../../src/query/rules-service.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const LIMIT_MIB = 512;
const WAIT_MS = 120_000;
const PEAK = {
  id: "rule-memory-peak",
  what: `Peak memory without the file cache, under a limit of ${LIMIT_MIB} MiB`,
  unit: "MiB",
};
const GROUPS = {
  id: "rule-store-cpu",
  what: "CPU time of storing 500 groups one by one, as a multiple of that of 50",
  unit: "times",
};

export const ruleMemory: BenchProgram = {
  name: "rule-memory",
  what: `50,000 alerts, rules that do not fit, and 500 groups in ${LIMIT_MIB} MiB`,
  async run({ table, scale }: BenchContext) {
    await using limit = await MemoryLimit.create(LIMIT_MIB * 2 ** 20);
    await using server = await Server.start(limit.around(MUNINN));
    const call = async (tenant: string, path: string, init: RequestInit = {}): Promise<string> => {
      const headers = { "x-scope-orgid": tenant, ...(init.headers as Record<string, string>) };
      const response = await fetch(server.url + path, { ...init, headers });
      const text = await response.text();
      assert.ok(response.ok, text);
      return text;
    };
    const store = (tenant: string, name: string, rules: readonly object[], interval = "10s") =>
      call(tenant, "/prometheus/config/v1/rules/bench", {
        method: "POST",
        body: JSON.stringify({ name, interval, query_offset: "0s", rules }),
      });
    const evaluated = (tenant: string, name: string, sinceMs: number) =>
      pollUntil(`an evaluation of ${name}`, WAIT_MS, async () => {
        await sleep(500);
        const path = `/prometheus/api/v1/rules?exclude_alerts=true&rule_group=${name}`;
        const [group] = JSON.parse(await call(tenant, path)).data.groups as GroupStatus[];
        return Date.parse(group?.lastEvaluation ?? "") >= sinceMs ? group?.rules : undefined;
      });

    const count = scaled(50_000, scale, 500);
    for (let from = 0; from < count; from += 500) {
      const series = Array.from({ length: 500 }, (_, at) => ({
        labels: { __name__: "errors", job: "api", namespace: "shop", pod: `api-${from + at}` },
        samples: [{ timestampMs: Date.now(), value: 1 }],
      }));
      const init = { method: "POST", headers: WRITE_HEADERS, body: encodeBody(series) };
      await call("large", "/api/v1/push", init);
    }
    const alert = { alert: "Errors", expr: "errors > 0" };
    const summary = "{{ $labels.pod }} has {{ $value }} errors";
    await store("large", "fits", [{ ...alert, annotations: { summary } }]);
    await store("small", "small", [{ alert: "Watchdog", expr: "vector(1)" }]);
    assert.equal((await evaluated("large", "fits", Date.now()))[0]?.lastError, "");
    const long = { ...alert, alert: "Long", annotations: { text: '{{ printf "%8000d" 1 }}' } };
    const others = Array.from({ length: 3 }, (_, at) => ({ ...alert, alert: `More${at}` }));
    await store("large", "more", [long, ...others]);
    for (const restarts of [true, false]) {
      const sinceMs = Date.now();
      const [first] = await evaluated("large", "more", sinceMs);
      if (scale >= 1) assert.match(first?.lastError ?? "", /no memory for/);
      assert.equal((await evaluated("large", "fits", sinceMs))[0]?.lastError, "");
      assert.equal((await evaluated("small", "small", sinceMs))[0]?.state, "firing");
      const { alerts } = JSON.parse(await call("large", "/prometheus/api/v1/alerts")).data;
      assert.ok(alerts.length >= count);
      if (!restarts) break;
      await server.kill();
      await server.restart();
      await server.ready();
    }
    table.add(MUNINN.name, PEAK, limit.peakBytes / 2 ** 20);

    await call("large", "/prometheus/config/v1/rules/bench", { method: "DELETE" });
    const cpuOf = async (groups: number): Promise<number> => {
      const before = server.cpuSeconds();
      for (let at = 0; at < groups; at++) await store(`of-${groups}`, `g${at}`, [alert], "1h");
      return server.cpuSeconds() - before;
    };
    await cpuOf(scaled(100, scale, 5));
    const few = await cpuOf(50);
    table.add(MUNINN.name, GROUPS, (await cpuOf(scaled(500, scale, 60))) / few);
  },
};
