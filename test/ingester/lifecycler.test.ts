import assert from "node:assert/strict";
import { test } from "node:test";
import { registerLifecycleRoutes } from "../../src/ingester/lifecycle-routes.ts";
import { Lifecycler, type LifecyclerOptions } from "../../src/ingester/lifecycler.ts";
import { goneBeforeMs } from "../../src/replication/losses.ts";
import { stateOf } from "../../src/replication/state.ts";
import { tenantFilter } from "../../src/replication/tenant-filter.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { RingNode } from "../ring/member-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

const PREPARED_FILE = "/shutdown-requested";

/** What a lifecycler does to the ingester, in order. */
class Steps {
  readonly taken: string[] = [];
  state: "starting" | "running" | "stopped" = "running";
  flushing: () => Promise<void> = async () => undefined;

  get status(): { readonly state: string } {
    return { state: this.state };
  }

  async flush(tenant?: string): Promise<void> {
    this.taken.push(["flush", tenant ?? []].flat().join(" "));
    await this.flushing();
  }

  async stop(): Promise<void> {
    this.taken.push("stop");
    this.state = "stopped";
  }
}

interface LifecyclerFixture {
  readonly clock: TestClock;
  readonly node: RingNode;
  readonly steps: Steps;
  readonly lifecycler: Lifecycler;
}

function newLifecycler(
  options: Partial<LifecyclerOptions> = {},
  {
    disk = new MemoryFileSystem(),
    clock = new TestClock(),
    records = undefined as object | undefined,
  } = {},
): LifecyclerFixture {
  const node = new RingNode("a", { clock, disk });
  const steps = new Steps();
  const lifecycler = new Lifecycler(
    {
      unregisterOnShutdown: false,
      preparedFile: PREPARED_FILE,
      minReadyDurationMs: 0,
      ...options,
    },
    {
      ingester: steps as unknown as ConstructorParameters<typeof Lifecycler>[1]["ingester"],
      member: node.member,
      ...(records && { records: records as never }),
      files: disk,
      clock,
      logger: node.logger,
    },
  );
  return { clock, node, steps, lifecycler };
}

/** ACTIVE in the ring. */
async function running(...given: Parameters<typeof newLifecycler>): Promise<LifecyclerFixture> {
  const fixture = newLifecycler(...given);
  await fixture.lifecycler.enter("10.0.0.1:9095");
  const ready = fixture.lifecycler.ready();
  await fixture.clock.advance(10_000);
  await ready;
  assert.equal(fixture.node.self.state, "ACTIVE");
  return fixture;
}

interface Asked {
  readonly status: number;
  readonly body: string;
}

/** The routes on a real server, for a few questions. */
async function withRoutes(
  { lifecycler }: LifecyclerFixture,
  run: (ask: (method: string, path: string, body?: string) => Promise<Asked>) => Promise<void>,
): Promise<void> {
  const { server } = newHttpFixture();
  server.routes((app) => registerLifecycleRoutes(app, lifecycler));
  const { port } = await server.listen();
  try {
    await run(async (method, path, body) => {
      const answer = await fetch(`http://127.0.0.1:${port}/ingester/${path}`, {
        method,
        ...(body === undefined ? {} : { body }),
      });
      return { status: answer.status, body: await answer.text() };
    });
  } finally {
    await server.shutdown();
  }
}

test("ready comes after ACTIVE, and after the least time between the two", async () => {
  const { clock, lifecycler, node } = newLifecycler({ minReadyDurationMs: 15_000 });
  await lifecycler.enter("10.0.0.1:9095");
  let isReady = false;
  void lifecycler.ready().then(() => {
    isReady = true;
  });
  while (node.own?.state !== "ACTIVE") await clock.advance(100);
  await clock.advance(14_800);
  assert.equal(isReady, false);
  await clock.advance(300);
  assert.equal(isReady, true);
});

test("a stop leaves the instance in the ring; prepared or so configured it unregisters", async () => {
  const plain = await running();
  await plain.lifecycler.leave();
  assert.equal(plain.node.self.state, "LEAVING");

  const configured = await running({ unregisterOnShutdown: true });
  await configured.lifecycler.leave();
  assert.equal(configured.node.self.state, "LEFT");

  const prepared = await running();
  await prepared.lifecycler.prepareShutdown();
  await prepared.lifecycler.leave();
  assert.equal(prepared.node.self.state, "LEFT");
  assert.deepEqual(prepared.steps.taken, ["flush", "flush", "stop"]);
  await assert.rejects(prepared.node.disk.stat(PREPARED_FILE), "what was prepared is done");
});

test("however long an ingester was read-only, its departure is a loss unless it is flushed or empty", async () => {
  for (const [how, tenants, isLost] of [
    ["flush", ["t"], false],
    ["failed flush", ["t"], true],
    ["forget", ["t"], true],
    ["failed flush", [], false],
    ["forget", [], false],
  ] as const) {
    const options = { unregisterOnShutdown: true, sharesBucket: true };
    const { lifecycler, node, steps, clock } = await running(options);
    node.member.setState({ tenantFilter: tenantFilter(new Set(tenants)) });
    lifecycler.setReadOnly(true);
    await clock.advance(60_000);
    const sinceMs = clock.nowMs() - 30_000;
    if (how === "failed flush") steps.flushing = () => Promise.reject(new Error("no bucket"));
    if (how === "forget") lifecycler.unregisterOnShutdown = false;
    await lifecycler.leave();
    if (how === "forget") node.watch.forget("a");
    await clock.advance(1000);
    assert.equal(node.self.state, "LEFT");
    assert.equal(goneBeforeMs(node.self) > sinceMs, isLost, `${how}, ${tenants.length} tenants`);
  }
});

test("a stop after a failed shutdown request does not claim a flush", async () => {
  const { lifecycler, node, steps } = await running({ flushOnShutdown: true, sharesBucket: true });
  steps.flushing = () => Promise.reject(new Error("no bucket"));
  await assert.rejects(lifecycler.shutdown(), /no bucket/);
  await lifecycler.leave();
  assert.equal(stateOf(node.self).flushedGoneBeforeMs, undefined);
});

test("the exit after a failed shutdown request is clean only if a retry has succeeded", async () => {
  for (const retries of [false, true]) {
    const { lifecycler, node, steps } = await running({ sharesBucket: true });
    steps.flushing = () => Promise.reject(new Error("no bucket"));
    await assert.rejects(lifecycler.shutdown(), /no bucket/);
    steps.flushing = async () => undefined;
    if (retries) await lifecycler.shutdown();
    await lifecycler.leave();
    assert.equal(node.self.state, retries ? "LEFT" : "LEAVING");
    if (retries) await lifecycler.checkFlush();
    else await assert.rejects(lifecycler.checkFlush(), /keep the data directory/);
  }
});

test("a shutdown request fails if its last upload does, and a stop waits for that upload", async () => {
  const { lifecycler, node, steps, clock } = await running({ sharesBucket: true });
  const upload = Promise.withResolvers<void>();
  steps.flushing = async () => {
    steps.flushing = () => upload.promise;
  };
  const refused = assert.rejects(lifecycler.shutdown(), /keep its data directory/);
  await clock.advance(1000);
  let hasLeft = false;
  const left = lifecycler.leave().then(() => (hasLeft = true));
  await clock.advance(1000);
  assert.equal(hasLeft, false);
  upload.reject(new Error("no bucket"));
  await Promise.all([refused, left]);
  assert.ok(goneBeforeMs(node.self) > 0);
  await assert.rejects(lifecycler.shutdown(), /keep its data directory/);
  assert.match(lifecycler.unready ?? "", /keep its data directory/);
});

test("a prepared shutdown that cannot upload everything stays prepared", async () => {
  const { lifecycler, node, steps } = await running();
  await lifecycler.prepareShutdown();
  steps.flushing = async () => {
    throw new Error("no bucket");
  };
  await lifecycler.leave();
  assert.equal(node.self.state, "LEFT");
  assert.ok(await node.disk.stat(PREPARED_FILE));
});

test("a prepared shutdown outlives a restart, and is said at the start", async () => {
  const first = await running();
  await first.lifecycler.prepareShutdown();
  const disk = first.node.disk;
  const second = await running({}, { disk, clock: first.clock });
  assert.equal(second.lifecycler.isPrepared, true);
  assert.ok(second.node.logger.lines.some(({ level }) => level === "warn"));
  await second.lifecycler.undoPrepareShutdown();
  assert.equal(second.lifecycler.willUnregister, false);
  await assert.rejects(disk.stat(PREPARED_FILE));
  await second.lifecycler.undoPrepareShutdown();
});

test("shutdown: flush, out of the ring, stop; then it is not ready, and takes no more orders", async () => {
  const fixture = await running();
  const { lifecycler, node, steps } = fixture;
  await withRoutes(fixture, async (ask) => {
    assert.deepEqual(await ask("POST", "shutdown"), { status: 204, body: "" });
    assert.deepEqual(steps.taken, ["flush", "flush", "stop"]);
    assert.equal(node.self.state, "LEFT");
    assert.match(lifecycler.unready ?? "", /POST \/ingester\/shutdown/);
    assert.equal((await ask("POST", "shutdown")).status, 503);
    assert.equal((await ask("POST", "flush")).status, 503);
    assert.equal((await ask("POST", "mode?mode=READONLY")).status, 503);
  });
  await lifecycler.leave();
  assert.equal(node.self.state, "LEFT", "the end of the process changes nothing");
});

test("a disk's record says that it is flushed before its ingester has left the ring", async () => {
  const states: string[] = [];
  const idle = async (): Promise<void> => undefined;
  const records = { start: idle, refresh: idle, stop: idle };
  const { lifecycler, node } = await running({}, { records });
  records.refresh = records.stop = async () => void states.push(node.self.state);
  await lifecycler.shutdown();
  assert.equal(states[0], "LEAVING");
});

test("two shutdowns at once are one", async () => {
  const { lifecycler, steps } = await running();
  const both = await Promise.allSettled([lifecycler.shutdown(), lifecycler.shutdown()]);
  assert.deepEqual(both.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  assert.equal(steps.taken.filter((step) => step === "stop").length, 1);
});

test("a shutdown whose flush fails leaves the ingester as it was", async () => {
  const { lifecycler, node, steps } = await running();
  steps.flushing = async () => {
    throw new Error("disk full");
  };
  await assert.rejects(lifecycler.shutdown(), /disk full/);
  assert.equal(node.self.state, "ACTIVE");
  assert.equal(lifecycler.unready, undefined);
  assert.deepEqual(steps.taken, ["flush"]);
});

test("prepare-shutdown is set, shown, and undone", async () => {
  const fixture = await running();
  await withRoutes(fixture, async (ask) => {
    assert.deepEqual(await ask("GET", "prepare-shutdown"), { status: 200, body: "unset\n" });
    assert.equal((await ask("POST", "prepare-shutdown")).status, 204);
    assert.deepEqual(await ask("GET", "prepare-shutdown"), { status: 200, body: "set\n" });
    assert.ok(await fixture.node.disk.stat(PREPARED_FILE));
    assert.equal((await ask("DELETE", "prepare-shutdown")).status, 204);
    assert.deepEqual(await ask("GET", "prepare-shutdown"), { status: 200, body: "unset\n" });
    assert.equal((await ask("PUT", "prepare-shutdown")).status, 405);
  });
});

test("read-only by both paths, with the time since when", async () => {
  const fixture = await running();
  const { clock, node } = fixture;
  const downscale = "prepare-instance-ring-downscale";
  const seconds = Math.trunc(clock.nowMs() / 1000);
  await withRoutes(fixture, async (ask) => {
    assert.equal((await ask("GET", downscale)).body, '{"timestamp":0}');
    assert.equal((await ask("POST", downscale)).body, `{"timestamp":${seconds}}`);
    assert.equal(node.self.readOnly, true);
    await clock.advance(5_000);
    assert.equal((await ask("POST", downscale)).body, `{"timestamp":${seconds}}`, "since then");
    assert.equal((await ask("GET", "mode")).body, '{"mode":"READONLY"}');
    assert.equal((await ask("DELETE", downscale)).body, '{"timestamp":0}');
    assert.equal(node.self.readOnly, false);
    assert.equal((await ask("POST", "mode?mode=readonly")).body, '{"mode":"READONLY"}');
    assert.equal((await ask("POST", "mode", "mode=ACTIVE")).body, '{"mode":"ACTIVE"}');
    for (const wrong of ["mode?mode=", "mode?mode=LEAVING", "mode?mode=ACTIVE&mode=READONLY"]) {
      const { status, body } = await ask("POST", wrong);
      assert.equal(status, 400, wrong);
      assert.match(body, /mode must be READONLY or ACTIVE, not/);
    }
  });
});

test("unregister-on-shutdown is switched, and goes back to what is configured", async () => {
  const fixture = await running({ unregisterOnShutdown: true });
  await withRoutes(fixture, async (ask) => {
    const path = "unregister-on-shutdown";
    assert.equal((await ask("GET", path)).body, '{"unregister":true}');
    assert.equal((await ask("PUT", path, '{"unregister":false}')).body, '{"unregister":false}');
    assert.equal(fixture.lifecycler.willUnregister, false);
    for (const wrong of ["", "{", "null", "7", '{"unregister":"false"}', "[]"]) {
      const { status, body } = await ask("PUT", path, wrong);
      assert.equal(status, 400, wrong);
      assert.match(body, /\{"unregister": true\} or \{"unregister": false\}/);
    }
    assert.equal((await ask("PUT", path, "x".repeat(5000))).status, 413);
    assert.equal((await ask("DELETE", path)).body, '{"unregister":true}');
  });
});

test("flush brings all tenants, or some, to the bucket", async () => {
  const fixture = await running();
  await withRoutes(fixture, async (ask) => {
    assert.equal((await ask("GET", "flush")).status, 204);
    assert.equal((await ask("POST", "flush?tenant=a&tenant=b")).status, 204);
    assert.deepEqual(fixture.steps.taken, ["flush", "flush a", "flush b"]);
  });
});

test("an ingester that does not run yet answers 503 and says why", async () => {
  const fixture = newLifecycler();
  fixture.steps.state = "starting";
  await withRoutes(fixture, async (ask) => {
    for (const [method, path] of [
      ["POST", "flush"],
      ["POST", "shutdown"],
      ["GET", "prepare-shutdown"],
      ["POST", "prepare-shutdown"],
      ["DELETE", "prepare-shutdown"],
      ["GET", "prepare-instance-ring-downscale"],
      ["POST", "prepare-instance-ring-downscale"],
      ["POST", "mode?mode=READONLY"],
      ["DELETE", "unregister-on-shutdown"],
    ] as const) {
      const { status, body } = await ask(method, path);
      assert.equal(status, 503, `${method} ${path}`);
      assert.match(body, /the ingester is not running \(starting\)/);
    }
  });
  assert.deepEqual(fixture.steps.taken, []);
});

test("an epoch lasts over restarts, and ends with the disk", async () => {
  const clock = new TestClock();
  const before = await running({}, { clock });
  const { epochMs } = before.lifecycler;
  assert.ok(epochMs !== undefined);
  const comeBack = async (disk?: MemoryFileSystem): Promise<number | undefined> => {
    const fixture = newLifecycler({}, disk === undefined ? { clock } : { clock, disk });
    assert.equal(fixture.lifecycler.epochMs, undefined);
    fixture.node.store.mergeRemoteState(before.node.store.localState());
    await fixture.lifecycler.enter("10.0.0.1:9095");
    return fixture.lifecycler.epochMs;
  };
  await clock.advance(10_000);
  assert.equal(await comeBack(before.node.disk), epochMs);
  assert.ok(((await comeBack()) ?? 0) > epochMs);
});
