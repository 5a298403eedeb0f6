/** Starts each server on a copy of its prepared data, with no results cache and nothing left to compact. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { Cluster } from "../servers/cluster.ts";
import { MUNINN, PROMETHEUS, VICTORIA_METRICS, withFlags } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { jobsAtStart } from "./compactor.ts";
import { copyFolder, linkFolder, type Store } from "./store.ts";

export const NO_RESULTS_CACHE = "-query-frontend.cache-results=false";

/** One process, or several that take the queries in turns. */
export interface Running extends AsyncDisposable {
  readonly kind: ServerKind;
  readonly processes: readonly { readonly url: string; readonly pid: number }[];
}

export async function startOn(store: Store, kind: ServerKind): Promise<Running> {
  if (kind.name === PROMETHEUS.name) {
    const { folder } = await store.raw();
    // It must not merge our blocks.
    const flags = ["--storage.tsdb.max-block-duration=2h", "--enable-feature=native-histograms"];
    return await single(withFlags(kind, flags), (own) => linkFolder(folder, join(own, "data")));
  }
  if (kind.name === VICTORIA_METRICS.name) {
    const folder = await store.victoriaMetrics();
    const uncached = withFlags(kind, ["-search.disableCache"]);
    return await single(uncached, (own) => copyFolder(folder, join(own, "data")));
  }
  const { folder } = await store.bucket(kind);
  const uncached = withFlags(kind, [NO_RESULTS_CACHE]);
  const running = await single(uncached, (own) => linkFolder(folder, join(own, "blocks")));
  return await settled(running, folder);
}

export async function startMembers(store: Store): Promise<Running> {
  const { folder } = await store.bucket(MUNINN);
  await using stack = new AsyncDisposableStack();
  const bucket = stack.use(await temporaryFolder("bench-bucket"));
  linkFolder(folder, bucket.path);
  const flags = [NO_RESULTS_CACHE, `-blocks-storage.filesystem.dir=${bucket.path}`];
  const processes = stack.use(await Cluster.start({ members: 3, flags })).targets("all");
  const owned = stack.move();
  const running = { kind: MUNINN, processes, [Symbol.asyncDispose]: () => owned.disposeAsync() };
  return await settled(running, folder);
}

export async function single(kind: ServerKind, fill?: (folder: string) => void): Promise<Running> {
  const server = await Server.start({
    ...kind,
    async arguments(folder, port) {
      fill?.(folder);
      return await kind.arguments(folder, port);
    },
  });
  return {
    kind,
    processes: [server],
    async [Symbol.asyncDispose]() {
      // A CPU profile is written only at an orderly exit.
      await server.stop();
      await server[Symbol.asyncDispose]();
    },
  };
}

export async function settled(running: Running, bucket: string): Promise<Running> {
  try {
    for (const { url } of running.processes) {
      const jobs = await jobsAtStart(url);
      assert.equal(jobs, 0, `the compactor has new work in ${bucket}: delete its parent folder`);
    }
    return running;
  } catch (error) {
    await running[Symbol.asyncDispose]();
    throw error;
  }
}
