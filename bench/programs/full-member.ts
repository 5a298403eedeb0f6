/**
 * One tenant sends more series than one of three members has memory for. The other two are a quorum, so the run fails if a series is
 * refused for good, a member gives a wrong result or is killed, or a request of a small tenant at the full member fails. Needs root.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../../src/base/assert.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { encodeLabels, samplesPush } from "../soak/bodies.ts";
import { GoodTenant } from "../soak/good-tenant.ts";
import { assertStored } from "../soak/ledger.ts";
import { isSuccess, Target } from "../soak/target.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const LIMIT_MIB = 512;
const TENANT = "large";
/** With their long values, about a third more than the limit holds. */
const PUSHES = 150;
const PUSH_SERIES = 1000;
const VALUE_BYTES = 1000;
const RETRY_MS = 200;
const RETRIES_MAX = 300;

export const fullMember: BenchProgram = {
  name: "full-member",
  what: `three members, of which one has ${LIMIT_MIB} MiB and is full`,
  async run({ table, scale }: BenchContext) {
    await using limit = await MemoryLimit.create(LIMIT_MIB * 2 ** 20);
    await using cluster = await Cluster.start({ members: 3, limitOfLast: limit });
    await using stack = new AsyncDisposableStack();
    const members = cluster.ingesters;
    const targets = members.map((member) => stack.use(new Target(member)));
    const [full, atFull] = [must(members[2], "a member"), must(targets[2], "a member")];
    const pushes = scaled(PUSHES, scale, 3);
    const good = new GoodTenant(atFull);
    const end = new AbortController();
    let retries = 0;

    const scrape = async (): Promise<void> => {
      for (let wave = 0; wave < pushes; wave++)
        retries += await push(must(targets[wave % 3], "a member"), wave);
    };
    const check = async (scrapes: number): Promise<void> => {
      // The full member has the first wave, and lacks the last.
      for (const wave of [0, pushes - 1]) {
        const entry = { selector: `m{wave="${wave}"}`, sampleCount: scrapes * PUSH_SERIES };
        for (const target of targets)
          await assertStored(target, { tenant: TENANT, ...entry }, Date.now());
      }
    };
    const fill = async (): Promise<void> => {
      for (const scrapes of [1, 2]) {
        await scrape();
        await check(scrapes);
      }
    };
    await Promise.all([fill().finally(() => end.abort()), good.run(end.signal)]);
    const heldSeries = await full.metric("cortex_ingester_memory_series");
    assert.ok(scale < 1 || heldSeries < pushes * PUSH_SERIES, "the member never became full");

    await full.kill();
    full.restart();
    await cluster.ready();
    await check(2);
    await good.round();

    const add = (id: string, what: string, unit: string, value: number): void =>
      table.add(MUNINN.name, { id: `full-member-${id}`, what, unit }, value);
    add("series", "Series that the full member holds", "", heldSeries);
    add("memory", "Its peak memory without the file cache", "MiB", limit.peakBytes / 2 ** 20);
    add("retries", "Retries of the large tenant", "", retries);
  },
};

/** Retries as Prometheus does, and returns how often. */
async function push(target: Target, wave: number): Promise<number> {
  const series = Array.from({ length: PUSH_SERIES }, (_, i) => [
    encodeLabels({ __name__: "m", text: `${wave}-${i}`.padEnd(VALUE_BYTES), wave: String(wave) }),
  ]);
  const call = { tenant: TENANT, ...samplesPush(series, Date.now()) };
  for (let retries = 0; ; retries++) {
    const answer = await target.call(call);
    if (isSuccess(answer)) return retries;
    assert.ok(answer.status >= 500 && retries < RETRIES_MAX, `${answer.status}: ${answer.text}`);
    await sleep(RETRY_MS);
  }
}
