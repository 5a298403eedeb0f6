/**
 * Abusive tenants, flushes and restarts in a seeded order, under a memory limit and with default settings. The run fails if the server
 * is killed, loses an acknowledged sample, or fails a request of the one tenant that behaves. Needs root.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { type Random, SeededRandom } from "../../src/base/random.ts";
import { LIFTED_LIMITS, MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { Abusers } from "../soak/abuses.ts";
import { GoodTenant } from "../soak/good-tenant.ts";
import { assertAllStored } from "../soak/ledger.ts";
import { Target } from "../soak/target.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const LENGTH_MS = 100_000;
/** Each goes through all abuses, in an order of its own. */
const LANES = 3;
const OPERATIONS = ["flush", "stop", "kill", "kill during a flush"] as const;
/** The connections of a killed server close before its exit is known. */
const EXIT_NOTICED_MS = 1000;
const OUTPUT_SHOWN = 6000;

const DEFAULTS: ServerKind = {
  ...MUNINN,
  arguments: async (...place) =>
    (await MUNINN.arguments(...place)).filter((flag) => !LIFTED_LIMITS.includes(flag)),
};

export const soaks: readonly BenchProgram[] = [512, 2048].map((limitMib) => ({
  name: `soak-${limitMib}`,
  what: `abusive tenants and restarts beside a good tenant in ${limitMib} MiB`,
  run: (context) => run(context, limitMib),
}));

async function run({ table, scale, seed = 1 }: BenchContext, limitMib: number): Promise<void> {
  console.log(`--seed=${seed}`);
  await using limit = await MemoryLimit.create(limitMib * 2 ** 20);
  await using server = await Server.start(limit.around(DEFAULTS));
  await using target = new Target(server);
  const abusers = new Abusers(target, new SeededRandom(seed + 1), scale);
  const good = new GoodTenant(target);
  const failed = new AbortController();
  try {
    await good.round();
    await abusers.prepare(limitMib);
    const soak = new Soak(server, target, scaled(LENGTH_MS, scale, 5000), failed.signal);
    await soak.run(new SeededRandom(seed), abusers, good, scale >= 1);
    await assertAllStored(target, abusers.acknowledged);
  } catch (error) {
    failed.abort();
    console.log(await memoryAccount(server));
    await sleep(EXIT_NOTICED_MS);
    console.log(server.output.slice(-OUTPUT_SHOWN), "\nthe server's exit:", server.exit);
    throw error;
  } finally {
    console.log(
      "answers:",
      Object.fromEntries([...abusers.answers].sort(([a], [b]) => (a < b ? -1 : 1))),
    );
    for (const [key, text] of abusers.failures) console.log(`the first of ${key}: ${text}`);
  }
  const add = (id: string, what: string, unit: string, value: number): void =>
    table.add(MUNINN.name, { id: `soak-${limitMib}-${id}`, what, unit }, value);
  const series = abusers.acknowledged.reduce((sum, { sampleCount }) => sum + sampleCount, 0);
  add("memory", "Peak memory without the file cache", "MiB", limit.peakBytes / 2 ** 20);
  add("series", "Series that the abusive tenants stored", "thousands", series / 1000);
  add("push", "The good tenant's slowest push", "ms", good.slowestPushMs);
  add("query", "The good tenant's slowest query", "ms", good.slowestQueryMs);
}

async function memoryAccount(server: Server): Promise<string> {
  const metrics = await fetch(`${server.url}/metrics`).then((response) => response.text(), String);
  return metrics.match(/^muninn_memory_bytes.*/gm)?.join("\n") ?? "no account of memory";
}

/** The seed decides what happens in which order; the timing is the machine's. */
class Soak {
  readonly #server: Server;
  readonly #target: Target;
  readonly #lengthMs: number;
  readonly #failed: AbortSignal;
  readonly #beganMs = performance.now();

  constructor(server: Server, target: Target, lengthMs: number, failed: AbortSignal) {
    this.#server = server;
    this.#target = target;
    this.#lengthMs = lengthMs;
    this.#failed = failed;
  }

  /** `isWhole`: it ends by filling the memory, which takes too long for a smoke test. */
  async run(random: Random, abusers: Abusers, good: GoodTenant, isWhole: boolean): Promise<void> {
    const end = new AbortController();
    const trouble = async (): Promise<void> => {
      const lanes = Array.from({ length: LANES }, () => this.#abuse(random, abusers));
      await Promise.all([...lanes, this.#operate(random)]);
      if (isWhole) await abusers.fill();
      // Whatever the abuses have left must fit into a start.
      await this.#do("kill", 0);
      if (isWhole) await abusers.crowd();
      end.abort();
    };
    await Promise.all([trouble(), good.run(AbortSignal.any([end.signal, this.#failed]))]);
  }

  async #abuse(random: Random, abusers: Abusers): Promise<void> {
    const abuses = shuffled(Object.entries(abusers.abuses), random);
    for (const [name, abuse] of abuses) {
      this.#announce(name);
      const turn = new AbortController();
      const timer = setTimeout(() => turn.abort(), this.#lengthMs / abuses.length);
      const signal = AbortSignal.any([turn.signal, this.#failed]);
      while (!signal.aborted) await abuse(signal);
      clearTimeout(timer);
    }
  }

  async #operate(random: Random): Promise<void> {
    const periodMs = this.#lengthMs / (OPERATIONS.length + 1);
    for (const operation of shuffled(OPERATIONS, random)) {
      await sleep(periodMs * (0.5 + random.float()), undefined, { signal: this.#failed });
      await this.#do(operation, (random.float() * periodMs) / 10);
    }
  }

  async #do(operation: (typeof OPERATIONS)[number], delayMs: number): Promise<void> {
    this.#announce(operation);
    if (operation === "stop" || operation === "kill") return await this.#restart(operation);
    // With thousands of tenants it outlasts the next restart, so nobody waits for it.
    void this.#target.open({ path: "/ingester/flush", body: "" }).then(
      ({ statusCode }) => console.log(`a flush ended with ${statusCode}`),
      () => undefined,
    );
    if (operation === "flush") return;
    await sleep(delayMs, undefined, { signal: this.#failed });
    await this.#restart("kill");
  }

  #restart(how: "stop" | "kill"): Promise<void> {
    const server = this.#server;
    return this.#target.during(async () => {
      assert.equal(server.exit, undefined, "the server ended by itself");
      await server[how]();
      if (how === "stop") assert.deepEqual(server.exit, { code: 0, signal: null });
      await server.restart();
      await server.ready();
    });
  }

  #announce(what: string): void {
    this.#failed.throwIfAborted();
    console.log(
      `${((performance.now() - this.#beganMs) / 1000).toFixed(1).padStart(6)} s  ${what}`,
    );
  }
}

function shuffled<Item>(items: readonly Item[], random: Random): Item[] {
  const keyed = items.map((item) => ({ item, key: random.float() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
}
