import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { during, newApp } from "./app-fixture.ts";

test("a second store-gateway on one sync_dir is refused until the first has stopped [slow]", async () => {
  const locked = new Set<string>();
  const lockDirectory = async (path: string) => {
    if (path !== "/shared") return { release: async () => undefined };
    if (locked.has(path)) throw new OpError("data-dir-locked", `${path} is in use`);
    locked.add(path);
    return { release: async () => void locked.delete(path) };
  };
  const storeGateway = { ...defaultConfig().storeGateway, syncDir: "/shared" };
  const ports = { httpListenPort: 0, rpcListenPort: 0 };
  const addresses = { httpListenAddress: "127.0.0.1", rpcListenAddress: "127.0.0.1" };
  const server = { ...defaultConfig().server, ...ports, ...addresses };
  const start = async () => {
    const config = { target: ["store-gateway" as const], server, storeGateway };
    const { app, clock } = newApp({ config, machine: { lockDirectory } });
    await during(clock, app.start());
    return () => during(clock, app.stop());
  };
  const stop = await start();
  await assert.rejects(start(), /shared is in use/);
  await stop();
  await start();
  assert.deepEqual([...locked], ["/shared"]);
});
