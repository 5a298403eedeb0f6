/** A small installation's work under a memory limit: pushes, a dashboard, ten rules, block cuts and a compaction. Needs root. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { buildLoad } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { INTERVAL_MS, loadDashboard, PANEL_QUERIES, smallProfile } from "./memory.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { HOUR_MS } from "./questions.ts";

const LIMIT_MIB = 512;
const DAY_MS = 24 * HOUR_MS;
const BLOCK_MS = 2 * HOUR_MS;
const WAIT_MS = 180_000;

const PEAK = {
  id: "small-day-memory",
  what: `Peak memory without the file cache, under a limit of ${LIMIT_MIB} MiB`,
  unit: "MiB",
  budget: 256,
};

export const smallDay: BenchProgram = {
  name: "small-day",
  what: `10,000 series with a dashboard, rules and compaction in ${LIMIT_MIB} MiB`,
  async run({ table, scale }: BenchContext) {
    await using limit = await MemoryLimit.create(LIMIT_MIB * 2 ** 20);
    await using server = await Server.start(
      limit.around({
        ...MUNINN,
        arguments: async (...place) => [
          ...(await MUNINN.arguments(...place)),
          "-blocks-storage.tsdb.ship-interval=1s",
          "-compactor.compaction-interval=5s",
          "-compactor.first-level-compaction-wait-period=0s",
        ],
      }),
    );
    const post = async (path: string, body: string | null = null): Promise<void> => {
      const headers = path.startsWith("/ingester/") ? {} : { "x-scope-orgid": MUNINN.tenant ?? "" };
      const response = await fetch(server.url + path, { method: "POST", headers, body });
      assert.ok(response.ok, await response.text());
    };
    const rules = Array.from({ length: 10 }, (_, index) => ({
      record: `rule:${index}`,
      expr: PANEL_QUERIES[index % PANEL_QUERIES.length],
    }));
    const group = { name: "small", interval: "5s", query_offset: "0s", rules };

    // Six blocks of a past half day, which the compactor merges, and then the last two hours.
    const firstMs = Math.floor(Date.now() / DAY_MS - 1) * DAY_MS;
    const blocks = scaled(6, scale, 2);
    const endsMs = Array.from({ length: blocks }, (_, i) => firstMs + (i + 1) * BLOCK_MS - 1);
    for (const endMs of [...endsMs, Date.now()]) {
      const rounds = BLOCK_MS / INTERVAL_MS - 1;
      const load = buildLoad({ profile: smallProfile(scale), rounds, samplesPerSeries: 4, endMs });
      await send(load, { url: server.writeUrl, tenant: MUNINN.tenant, inStep: true });
      await expectSeries(server, load);
      if (!endsMs.includes(endMs)) {
        await post("/prometheus/config/v1/rules/bench", JSON.stringify(group));
        await pollUntil("the last rule's result", WAIT_MS, async () =>
          (await server.api.samples("rule:9[1h]", Date.now())).size > 0 ? true : undefined,
        );
      }
      await loadDashboard(server, endMs, 30_000);
      await Promise.all([post("/ingester/flush?wait=true"), loadDashboard(server, endMs, 31_000)]);
    }
    await pollUntil("a compaction", WAIT_MS, async () => {
      const metrics = await (await fetch(`${server.url}/metrics`)).text();
      return /^cortex_compactor_group_compaction_runs_completed_total [1-9]/m.test(metrics)
        ? true
        : undefined;
    });
    await sleep(scaled(15_000, scale, 1));
    await loadDashboard(server, firstMs + BLOCK_MS, 32_000);
    table.add(MUNINN.name, PEAK, limit.peakBytes / 2 ** 20);
  },
};
