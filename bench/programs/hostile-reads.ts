/** Tenants that ask too much, too slowly or without reading, beside one that asks little, under a memory limit. Needs root. */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeBody, type Series, WRITE_HEADERS } from "../../e2e/harness/remote-write.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server } from "../servers/server.ts";
import {
  hostileSeries,
  instant,
  LARGE_READS,
  named,
  type Read,
  range,
  SLOW_READS,
} from "./hostile-reads-load.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const FORM = "application/x-www-form-urlencoded";
const PUSH_SERIES = 2000;
const AT_ONCE = 8;
const HOSTILE = ["a", "b", "c"];

function hostileReads(
  name: string,
  limitMib: number,
  series: number,
  fillers: number,
): BenchProgram {
  return {
    name,
    what: `Large, slow and unread queries in ${limitMib} MiB${fillers > 0 ? " with full heads" : ""}`,
    async run({ table, scale }: BenchContext) {
      await using limit = await MemoryLimit.create(limitMib * 2 ** 20);
      await using server = await Server.start(limit.around(MUNINN));
      const all = hostileSeries(scaled(series, scale, 20));
      for (const tenant of HOSTILE)
        assert.ok(
          await push(
            server,
            tenant,
            tenant === "a" ? all : all.slice(0, scaled(series, scale, 20)),
          ),
        );
      assert.ok(await push(server, "good", all.slice(0, 20)));
      for (let from = 0; from < fillers * scale; from += PUSH_SERIES) {
        const labels = (i: number) => ({
          labels: { __name__: "filler", i: `${from + i}`, job: "api" },
        });
        if (!(await push(server, "full", named("filler", PUSH_SERIES, labels)))) break;
      }
      const add = (id: string, what: string, unit: string, value: number, budget: number): void =>
        table.add(MUNINN.name, { id: `${name}-${id}`, what, unit, budget }, value);
      const beside = async (
        id: string,
        what: string,
        load: () => Promise<unknown>,
      ): Promise<void> => {
        const timesMs = await probing(server, load);
        add(
          `${id}-p50`,
          `Another tenant's query beside ${what}, median`,
          "ms",
          timesMs[timesMs.length >> 1] ?? 0,
          50,
        );
        add(`${id}-max`, "The longest", "ms", timesMs.at(-1) ?? 0, 3000);
      };
      const lengthMs = scaled(10_000, scale, 1000);
      await beside("large", "large reads", () => askLarge(server, limit));
      await beside("unread", "unread responses", () => leaveUnread(server, lengthMs));
      await beside("slow", "slow queries", () => askSlow(server, lengthMs));
      add(
        "memory",
        "Peak memory without the file cache",
        "MiB",
        limit.peakBytes / 2 ** 20,
        limitMib,
      );
    },
  };
}

export const HOSTILE_READS: readonly BenchProgram[] = [
  hostileReads("hostile-reads", 512, 750, 0),
  hostileReads("hostile-reads-full", 512, 750, 1_500_000),
  hostileReads("hostile-reads-gib", 1024, 2000, 0),
];

/** False once a push is refused. */
async function push(server: Server, tenant: string, series: readonly Series[]): Promise<boolean> {
  const headers = { ...WRITE_HEADERS, "x-scope-orgid": tenant };
  for (let from = 0; from < series.length; from += PUSH_SERIES) {
    const body = encodeBody(series.slice(from, from + PUSH_SERIES));
    const response = await fetch(server.writeUrl, { method: "POST", headers, body });
    await response.text();
    if (!response.ok) return false;
  }
  return true;
}

async function ask(
  server: Server,
  tenant: string,
  { path, body }: Read,
  signal?: AbortSignal,
): Promise<number> {
  const type = typeof body === "string" ? FORM : "application/x-protobuf";
  const response = await fetch(`${server.url}/prometheus${path}`, {
    method: body === undefined ? "GET" : "POST",
    headers: { "x-scope-orgid": tenant, "content-type": type, "accept-encoding": "identity" },
    body: body ?? null,
    signal: signal ?? null,
  });
  await response.body?.pipeTo(new WritableStream());
  return response.status;
}

/** The sorted durations of the well-behaved tenant's queries while `load` runs. Each must succeed. */
async function probing(server: Server, load: () => Promise<unknown>): Promise<number[]> {
  const timesMs: number[] = [];
  const state = { isOver: false };
  const probe = async (): Promise<void> => {
    while (!state.isOver) {
      const startMs = performance.now();
      const read = timesMs.length % 2 === 0 ? instant("sum(m)") : range("m", 1000);
      assert.equal(await ask(server, "good", read), 200);
      timesMs.push(performance.now() - startMs);
      await sleep(100);
    }
  };
  await Promise.all([load().finally(() => (state.isOver = true)), probe()]);
  return timesMs.sort((a, b) => a - b);
}

/** Each alone, and then many at once. */
async function askLarge(server: Server, limit: MemoryLimit): Promise<void> {
  for (const [name, read] of Object.entries(LARGE_READS)) {
    const [startMs, peakBytes] = [performance.now(), limit.peakBytes];
    limit.peakBytes = 0;
    const alone = await ask(server, "a", read);
    assert.ok([200, 400, 422].includes(alone), `${name}: ${alone}`);
    const statuses = await Promise.all(
      Array.from({ length: AT_ONCE }, () => ask(server, "a", read)),
    );
    assert.ok(
      statuses.every((status) => [alone, 422, 429].includes(status)),
      `${name}: ${statuses.join()}`,
    );
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(
      `${name}: ${alone}, at once ${[...new Set(statuses)].join()}; ${seconds} s, ${limit.peakBytes >> 20} MiB`,
    );
    limit.peakBytes = Math.max(limit.peakBytes, peakBytes);
  }
}

async function leaveUnread(server: Server, lengthMs: number): Promise<void> {
  const open = (tenant: string, { path, body = "" }: Read): Socket => {
    const socket = connect(Number(new URL(server.url).port), "127.0.0.1").pause();
    const head = `POST /prometheus${path} HTTP/1.1\r\nhost: localhost\r\nx-scope-orgid: ${tenant}\r\ncontent-type: ${FORM}\r\ncontent-length: ${body.length}`;
    socket.on("error", () => {}).write(`${head}\r\n\r\n${String(body)}`);
    return socket;
  };
  const sockets = HOSTILE.flatMap((tenant) =>
    [500, 500, 1000, 1000, 2000, 2000, 3000, 3000].map((steps) => open(tenant, range("m", steps))),
  );
  await sleep(lengthMs);
  for (const socket of sockets) socket.destroy();
}

async function askSlow(server: Server, lengthMs: number): Promise<void> {
  const signal = AbortSignal.timeout(lengthMs);
  const reads = Array.from({ length: 6 }, () => SLOW_READS).flat();
  await Promise.allSettled(
    HOSTILE.flatMap((tenant) => reads.map((read) => ask(server, tenant, read, signal))),
  );
}
