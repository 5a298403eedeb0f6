/** A whole program on virtual time, whose rules use the real engine and head. */

import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { loadConfig } from "../../src/config/load.ts";
import type { GroupStatus } from "../../src/query/rules-service.ts";
import type { PostRequest } from "../../src/sys/http-poster.ts";
import { during, newApp, portOf } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { tenantHeader } from "../testkit/tenant-header.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { START_MS } from "./fixture.ts";

export async function start(
  flags: readonly string[] = [],
  disk = new MemoryFileSystem(),
  time: TestClock = new TestClock(START_MS),
) {
  const argv = [
    "-server.http-listen-address=127.0.0.1",
    "-server.http-listen-port=0",
    "-auth.multitenancy-enabled",
    ...flags,
  ];
  const loaded = await loadConfig({ argv, readFile: async () => "", env: {} });
  assert.ok("config" in loaded, JSON.stringify("errors" in loaded && loaded.errors));
  const posts: PostRequest[] = [];
  const httpPoster = {
    post: async (request: PostRequest) => {
      if (request.body !== "[]") posts.push(request);
      return { status: 200, body: "" };
    },
    close: async () => undefined,
  };
  const machine = { clock: time, httpPoster };
  const { app, server, clock, logger } = newApp({ config: loaded.config, disk, machine });
  await during(clock, app.start());
  const call = async (
    method: string,
    path: string,
    body?: object | string,
    headers: object = {},
  ) => {
    const response = await fetch(`http://127.0.0.1:${portOf(server)}${path}`, {
      method,
      headers: { ...tenantHeader(path, "t"), ...headers },
      body: typeof body === "object" ? JSON.stringify(body) : (body ?? null),
    });
    return { status: response.status, headers: response.headers, text: await response.text() };
  };
  const data = async (path: string, headers: object = {}) =>
    JSON.parse((await call("GET", `/prometheus/api/v1/${path}`, undefined, headers)).text).data;
  const groups = async (query = ""): Promise<GroupStatus[]> => (await data(`rules${query}`)).groups;
  /** Queries run in real threads, so virtual time stands still until every rule is evaluated. */
  const evaluate = async (byMs: number): Promise<void> => {
    await clock.advance(byMs);
    const isBehind = () =>
      app.parts.ruler?.groups.some((one) => (one.progress()?.owedMs ?? 0) <= clock.nowMs());
    for (let turn = 0; isBehind(); turn++) {
      assert.ok(turn < 30_000, "the groups are evaluated");
      await clock.advance(0);
      await setTimeout(2);
    }
  };
  const toNextTen = () => evaluate(10_000 - (clock.nowMs() % 10_000));
  return {
    app,
    server,
    clock,
    logger,
    posts,
    call,
    data,
    groups,
    evaluate,
    toNextTen,
    stop: () => during(clock, app.stop()),
  };
}
