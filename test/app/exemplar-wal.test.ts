/** Whatever shortens the WAL of exemplars and metadata opens the same gap as its quarantine. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, newApp, portOf, push } from "./app-fixture.ts";

const TSDB = defaultConfig().tsdb.dir;
const WAL = `${TSDB}/~exemplars`;
const DAMAGE: Record<string, (disk: MemoryFileSystem) => Promise<unknown>> = {
  nothing: async () => {},
  "its directory": (disk) => disk.removeDirectory(WAL),
  "its first segment": (disk) => disk.remove(`${WAL}/00000001`),
  "its last segment": (disk) => disk.remove(`${WAL}/00000002`),
  "the whole TSDB directory": (disk) => disk.removeDirectory(TSDB),
};

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

for (const [name, damage] of Object.entries(DAMAGE)) {
  test(`after deleting ${name}, exemplars are complete or warn, and samples are complete [slow]`, async () => {
    const [disk, clock] = [new MemoryFileSystem(), new TestClock()];
    const { ingester } = defaultConfig();
    // Otherwise the start is refused, as for any other corruption.
    const onCorruption = name === "its first segment" ? "quarantine" : "fail";
    const config = { ingester: { ...ingester, wal: { ...ingester.wal, onCorruption } } } as const;
    const run = async (use: (server: Parameters<typeof push>[0]) => Promise<void>) => {
      const { app, server } = newApp({ disk, config, machine: { clock } });
      await during(clock, app.start());
      await during(clock, use(server));
      await during(clock, app.stop());
    };
    for (let round = 0; round < 2; round++) {
      await run(async (server) => {
        const timeMs = clock.nowMs();
        // An exemplar with only a timestamp, which is field 3.
        const exemplars = [Uint8Array.of(0x18, ...varint(timeMs))];
        const series = { ...namedSeries("up", {}, [[timeMs, 1]]), exemplars };
        assert.equal((await push(server, "t", timeMs, [series])).status, 200);
      });
    }
    await damage(disk);
    for (let restart = 0; restart < 2; restart++) {
      await run(async (server) => {
        const get = async (path: string) => {
          const url = `http://127.0.0.1:${portOf(server)}/prometheus/api/v1/${path}`;
          const response = await fetch(url, { headers: { "x-scope-orgid": "t" } });
          return (await response.json()) as { data: { exemplars: [] }[]; warnings?: string[] };
        };
        const { data, warnings = [] } = await get("query_exemplars?query=up");
        if (name === "nothing") assert.deepEqual([data[0]?.exemplars.length, warnings], [2, []]);
        else assert.match(warnings.join(), /exemplars or metadata may be missing/);
        assert.deepEqual(await get("labels"), { status: "success", data: ["__name__"] });
      });
    }
  });
}
