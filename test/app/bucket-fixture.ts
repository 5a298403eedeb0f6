/** Whole processes on S3 buckets that a test copies, empties and exchanges. */
import assert from "node:assert/strict";
import { after } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { isUlid } from "../../src/blocks/layout.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { oneThread } from "../lifecycle/one-thread.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, get, newApp, portOf, push } from "./app-fixture.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;
export const TENANT = "t";
export const ID_KEY = "__mimir_cluster/muninn-bucket-id";
export const MISSING = /lacks blocks that it had between .* run `muninn tool bucket adopt`/;
export const COMPLETE = (count: number) => ({ count, warning: "" });

const HOST = "127.0.0.1";
const RULES = "/prometheus/config/v1/rules";

class SleepingClock extends TestClock {
  #sleptMs = 0;

  override nowMs(): number {
    return super.nowMs() + this.#sleptMs;
  }

  /** As on a suspended machine: the monotonic clock and the timers stand still. */
  sleep(forMs: number): void {
    this.#sleptMs += forMs;
  }
}

export interface ProcessOptions {
  readonly disk?: MemoryFileSystem;
  readonly limits?: Partial<Config["limits"]>;
  readonly config?: Partial<Config>;
  readonly endpoint?: string;
  /** Of a member, in place of the one that the site's members share. */
  readonly rules?: MemoryBucket;
  /** Makes it a member of a cluster. */
  readonly member?: { readonly id: string; readonly join: string[] };
}

export function newSite() {
  // Otherwise deadlines on the simulated clock would race with other threads.
  const thread = oneThread();
  after(() => thread[Symbol.dispose]());
  const clock = new SleepingClock();
  const network = new SimNetwork({}, { clock, random: new SeededRandom(3) });
  const rules = new MemoryBucket(clock);
  let seed = 0;
  const launch = (bucket: MemoryBucket, options: ProcessOptions = {}) => {
    const { disk = new MemoryFileSystem(), member } = options;
    const { app, server, logger } = newApp({
      disk,
      config: configOf(options),
      explicit: member ? ["memberlist.join_members"] : [],
      machine: {
        clock,
        random: new SeededRandom(++seed),
        openS3: ({ bucketName }) => (bucketName === "rules" ? (options.rules ?? rules) : bucket),
        ...(member && { network: network.host(addressOf(member.id)), hostName: member.id }),
      },
    });
    const call = async (path: string, init: RequestInit = {}, tenant = TENANT) => {
      const url = `http://${HOST}:${portOf(server)}${path}`;
      const send = async () => {
        const response = await fetch(url, {
          ...init,
          headers: tenant === "" ? {} : { "x-scope-orgid": tenant },
        });
        return { status: response.status, body: await response.text() };
      };
      return await during(clock, send());
    };
    const self = {
      app,
      disk,
      logger,
      call,
      stop: () => during(clock, app.stop()),
      ready: () => during(clock, get(server, "/ready")),
      push: async (tenant = TENANT) => {
        const { status, body } = await during(clock, push(server, tenant, clock.nowMs()));
        assert.equal(status, 200, body);
      },
      flush: async () => (await call("/ingester/flush", { method: "POST" }, "")).status < 300,
      /** One block of one sample. */
      upload: async (tenant = TENANT) => {
        await self.push(tenant);
        assert.ok(await self.flush());
      },
      /** A failed query counts nothing, and has its error as the warning. */
      read: async (range = "100d", tenant = TENANT) => {
        const { body } = await call(`/prometheus/api/v1/query?query=up[${range}]`, {}, tenant);
        const { data, warnings = [], error } = JSON.parse(body) as Answer;
        const count = data?.result.flatMap(({ values }) => values).length;
        return { count, warning: error ?? warnings.join() };
      },
      putRules: (name = "g") => {
        const body = `name: ${name}\nrules:\n- alert: A\n  expr: vector(0) > 1\n`;
        return call(`${RULES}/ns`, { method: "POST", body });
      },
      hasRules: async () => (await call(`${RULES}/ns/g`)).status === 200,
      deleteTenant: async (tenant = TENANT) => {
        const { status, body } = await call("/compactor/delete_tenant", { method: "POST" }, tenant);
        assert.equal(status, 200, body);
      },
      localBlocks: async () =>
        (await disk.list(`${defaultConfig().tsdb.dir}/${TENANT}`).catch(() => [])).filter(isUlid),
      /** The ID in the command that the process prints. */
      formerId: () => /adopt --from=(\w+)`/.exec(app.parts.bucket?.notice ?? "")?.[1],
    };
    return self;
  };
  const start = async (bucket: MemoryBucket, options?: ProcessOptions) => {
    await clock.advance(1000);
    const process = launch(bucket, options);
    await during(clock, process.app.start());
    return process;
  };
  return { clock, rules, launch, start, newBucket: () => new MemoryBucket(clock) };
}

export type Site = ReturnType<typeof newSite>;
export type Process = ReturnType<Site["launch"]>;

interface Answer {
  readonly data?: { readonly result: { readonly values: unknown[] }[] };
  readonly warnings?: string[];
  readonly error?: string;
}

function configOf({ limits, config, endpoint = "", member }: ProcessOptions): Partial<Config> {
  const defaults = defaultConfig();
  const { storage, rulerStorage, server, memberlist, ring } = defaults;
  return {
    storage: { ...storage, backend: "s3", s3: { ...storage.s3, endpoint } },
    // Outside the bucket, so that only a deletion can take the rules away.
    rulerStorage: { ...rulerStorage, filesystem: { dir: "/rules" } },
    limits: { ...defaults.limits, ...limits },
    ...(member && {
      server: {
        ...server,
        httpListenAddress: HOST,
        httpListenPort: 0,
        rpcListenAddress: HOST,
        rpcListenPort: 0,
      },
      rulerStorage: { ...rulerStorage, backend: "s3", s3: { ...storage.s3, bucketName: "rules" } },
      memberlist: { ...memberlist, joinMembers: member.join },
      ring: { ...ring, instanceId: member.id, numTokens: 16 },
    }),
    ...config,
  };
}

/** Members are named by one letter. */
export function addressOf(id: string): string {
  return `10.0.0.${id.charCodeAt(0)}`;
}

export function keysOf(bucket: MemoryBucket, prefix = ""): Promise<string[]> {
  return Array.fromAsync(bucket.connect().list(prefix), ({ key }) => key);
}

export async function blocksOf(bucket: MemoryBucket, tenant = TENANT): Promise<string[]> {
  const keys = await keysOf(bucket, `${tenant}/`);
  return keys.flatMap((key) => /^[^/]+\/(\w{26})\/meta\.json$/.exec(key)?.[1] ?? []);
}

export async function remove(bucket: MemoryBucket, prefix = ""): Promise<void> {
  for (const key of await keysOf(bucket, prefix)) await bucket.delete(key);
}

export async function copy(from: MemoryBucket, to: MemoryBucket, prefix = ""): Promise<void> {
  for (const key of await keysOf(from, prefix))
    await to.put(key, (await from.get(key, Infinity)) ?? assert.fail(key));
}

/** It accepts requests, and answers them only once the result is called. */
export function silence(bucket: MemoryBucket): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  bucket.before = () => promise;
  return resolve;
}
