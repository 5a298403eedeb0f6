/** Parts of blocks, and answers, in a Redis: they are there for the next process, and nobody depends on it. */
import assert from "node:assert/strict";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import type { Muninn } from "./harness/muninn.ts";
import { delay, pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { boundsFrom, HOUR_S, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api, seconds } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { startWarm } from "./harness/start-warm.ts";

const TENANT = "team-a";
const QUERY = "sum by (room) (rate(requests_total[5m]))";

/** What its flags begin with, and what it takes to be asked at all. */
const CACHES = [
  {
    name: "chunks-cache",
    flag: "-blocks-storage.bucket-store.chunks-cache",
    other: "-query-frontend.cache-results=false",
  },
  {
    name: "results-cache",
    flag: "-query-frontend.results-cache",
    other: "-query-frontend.cache-unaligned-requests=true",
  },
];

for (const { name, flag, other } of CACHES) {
  test(`${name}: what one process has is found in Redis by the next, and missed by nobody when it hangs or dies`, {
    skip: unlessInstalled("promtool", "redis-server"),
  }, async () => {
    await using folder = await temporaryFolder("redis");
    const bucket = join(folder.path, "blocks");
    await mkdir(bucket);
    const bounds = boundsFrom(await writeBlocks(folder.path, join(bucket, TENANT)));
    const port = await freePort();
    const redis = redisAt(port, folder.path);
    const start = (life: string): Promise<Muninn> =>
      startWarm(TENANT, {
        dataDirectory: join(folder.path, life),
        flags: [`-blocks-storage.filesystem.dir=${bucket}`, ...redisFlags(flag, port), other],
      });
    try {
      await using first = await start("first");
      const ask = (muninn: Muninn) =>
        new Api(`${muninn.url}/prometheus`, TENANT).range(QUERY, bounds);
      const expected = await ask(first);
      assert.equal(expected.result.length, 3);
      await using second = await start("second");
      assert.deepEqual(await ask(second), expected);
      const { body } = await second.request("/metrics");
      const line = new RegExp(`^thanos_cache_hits_total\\{name="${name}"\\} (\\d+)$`, "m");
      const hits = line.exec(body)?.[1];
      assert.ok(Number(hits) > 0, `${hits} hits`);
      redis.signal("SIGSTOP");
      assert.deepEqual(await ask(second), expected);
      await redis.stop("SIGKILL");
      assert.deepEqual(await ask(second), expected);
    } finally {
      if (redis.exit === undefined) await redis.stop("SIGKILL");
    }
  });
}

test("the cardinality API: what one process has told is what the next one says, to the same tenant", {
  skip: unlessInstalled("redis-server"),
}, async () => {
  await using folder = await temporaryFolder("redis-cardinality");
  const port = await freePort();
  const redis = redisAt(port, folder.path);
  const start = (life: string): Promise<Muninn> =>
    startWarm(TENANT, {
      dataDirectory: join(folder.path, life),
      flags: [
        "-query-frontend.results-cache-ttl-for-cardinality-query=10m",
        ...redisFlags("-query-frontend.results-cache", port),
      ],
    });
  const paths = [
    "label_names",
    "label_values?label_names[]=room",
    "active_series?selector=temperature",
  ];
  const ask = (muninn: Muninn, tenant = TENANT): Promise<string[]> =>
    Promise.all(
      paths.map(async (path) => {
        const answer = await muninn.request(`/prometheus/api/v1/cardinality/${path}`, { tenant });
        assert.equal(answer.status, 200, answer.body);
        return answer.body;
      }),
    );
  try {
    await using first = await start("first");
    const labels = { __name__: "temperature", room: "cellar" };
    await first.deliver(TENANT, [{ labels, samples: [{ timestampMs: Date.now(), value: 8 }] }]);
    const told = await ask(first);
    for (const answer of told) assert.match(answer, /room/);
    // It has no series at all.
    await using second = await start("second");
    assert.deepEqual(await ask(second), told);
    const hits = 'cortex_frontend_query_result_cache_hits_total{request_type="cardinality"}';
    assert.equal(await metric(second, hits), paths.length);
    assert.doesNotMatch((await ask(second, "team-b")).join(), /cellar/);
  } finally {
    await redis.stop("SIGKILL");
  }
});

/** `cache`: what the flags of the cache begin with. */
function redisFlags(cache: string, port: number, readTimeout = "5s"): string[] {
  return [
    `${cache}.backend=redis`,
    `${cache}.redis.endpoint=127.0.0.1:${port}`,
    `${cache}.redis.read-timeout=${readTimeout}`,
  ];
}

function redisAt(port: number, folder: string, more: readonly string[] = []): Program {
  const place = ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", folder, "--save", ""];
  return new Program({ name: "redis", command: "redis-server", arguments: [...place, ...more] });
}

interface Trouble {
  readonly name: string;
  readonly arguments?: readonly string[];
  readonly signal?: NodeJS.Signals;
  /** What the metrics say of it. */
  readonly failure: string;
}

const TROUBLES: readonly Trouble[] = [
  { name: "hangs", signal: "SIGSTOP", failure: 'operation="get",reason="timeout"' },
  { name: "was killed", signal: "SIGKILL", failure: 'operation="get",reason="network"' },
  {
    name: "is full",
    arguments: ["--maxmemory", "1", "--maxmemory-policy", "noeviction"],
    failure: 'operation="set",reason="server-error"',
  },
  {
    name: "wants another password",
    arguments: ["--requirepass", "other"],
    failure: 'operation="get",reason="server-error"',
  },
];

const MONTH_HOURS = 720;

/** Thirty days in a bucket, and processes that answer from it with a Redis beside them. */
class Month {
  readonly #folder: string;
  readonly #startS: number;
  readonly #port: number;
  readonly #say: (text: string) => void;

  constructor(folder: string, startS: number, port: number, say: (text: string) => void) {
    this.#folder = folder;
    this.#startS = startS;
    this.#port = port;
    this.#say = say;
  }

  redis(more?: readonly string[]): Program {
    return redisAt(this.#port, this.#folder, more);
  }

  async start(life: string, readTimeout = "5s"): Promise<Muninn> {
    return await startWarm(TENANT, {
      dataDirectory: join(this.#folder, life),
      flags: [
        `-blocks-storage.filesystem.dir=${join(this.#folder, "blocks")}`,
        ...redisFlags("-query-frontend.results-cache", this.#port, readTimeout),
      ],
    });
  }

  async ask(muninn: Muninn, when?: string): Promise<{ answer: string; samples: number }> {
    const parameters = new URLSearchParams({
      query: "sum by (room) (rate(requests_total[1h]))",
      start: seconds(this.#startS * 1000),
      end: seconds((this.#startS + MONTH_HOURS * HOUR_S) * 1000),
      step: "3600",
    });
    const path = `/prometheus/api/v1/query_range?${parameters.toString()}`;
    const beganMs = performance.now();
    const { status, body, headers } = await muninn.request(path, { tenant: TENANT });
    const tookMs = performance.now() - beganMs;
    assert.equal(status, 200, body.slice(0, 500));
    const timing = String(headers["server-timing"]);
    const samples = Number(/samples_processed;val=(\d+)/.exec(timing)?.[1]);
    if (when !== undefined) this.#say(`${when}: ${tookMs.toFixed(0)} ms, ${samples} samples`);
    return { answer: body, samples };
  }

  async suffer({ name, arguments: more, signal, failure }: Trouble, expected: string) {
    const redis = this.redis(more);
    try {
      await using muninn = await this.start(name.replaceAll(" ", "-"), "200ms");
      if (signal !== undefined) redis.signal(signal);
      for (const time of ["first", "second", "third"]) {
        assert.equal((await this.ask(muninn, `Redis ${name}, ${time}`)).answer, expected);
      }
      const duration = "thanos_cache_operation_duration_seconds";
      const calls = 'name="results-cache",operation="get"}';
      assert.equal(
        await metric(muninn, `${duration}_bucket{le="1",${calls}`),
        await metric(muninn, `${duration}_count{${calls}`),
        "nobody waits for much longer than the read timeout",
      );
      const failures = `thanos_cache_operation_failures_total{name="results-cache",${failure}}`;
      assert.ok((await metric(muninn, failures)) > 0, failures);
    } finally {
      if (redis.exit === undefined) await redis.stop("SIGKILL");
    }
  }
}

async function metric(muninn: Muninn, start: string): Promise<number> {
  const { body } = await muninn.request("/metrics");
  const line = body.split("\n").find((one) => one.startsWith(start));
  return Number(line?.split(" ").at(-1));
}

test("a panel of 30 days: what one process has answered costs the next nothing, and no trouble with Redis makes an answer wrong or late", {
  skip: unlessInstalled("promtool", "redis-server"),
}, async (context) => {
  await using folder = await temporaryFolder("redis-month");
  const database = join(folder.path, "blocks", TENANT);
  await mkdir(database, { recursive: true });
  const startS = await writeBlocks(folder.path, database, { hours: MONTH_HOURS, stepS: 300 });
  const month = new Month(folder.path, startS, await freePort(), (text) =>
    context.diagnostic(text),
  );
  const redis = month.redis();
  const first = await month.start("first");
  const cold = await month.ask(first, "cold");
  await first.program.stop("SIGTERM");
  await using second = await month.start("second");
  const warm = await month.ask(second, "warm, in another process");
  await redis.stop("SIGKILL");
  assert.equal(warm.answer, cold.answer);
  assert.ok(cold.samples > 100_000 && warm.samples <= cold.samples / 50);

  for (const trouble of TROUBLES) await month.suffer(trouble, cold.answer);

  // Theirs is gone for good, and the next one is used.
  const next = month.redis();
  await pollUntil("answers to be found again", 60_000, async () => {
    if ((await month.ask(second)).samples === 0) return true;
    await delay(500);
    return undefined;
  });
  await next.stop("SIGKILL");
});
