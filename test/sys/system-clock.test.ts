import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { setImmediate, setTimeout } from "node:timers/promises";
import { SystemClock } from "../../src/sys/system-clock.ts";

function pause(forMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, forMs);
}

test("a response that arrived during a pause of the process is read before its timeout runs", async () => {
  await using server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[peer]] = (await Promise.all([once(server, "connection"), once(client, "connect")])) as [
    [Socket],
    unknown,
  ];
  const { promise: first, resolve } = Promise.withResolvers<string>();
  client.on("data", () => resolve("response"));
  // From here the event loop goes to its timers before it polls again.
  await setImmediate();
  new SystemClock().after(5, () => resolve("timeout"));
  peer.write("response");
  pause(50);
  const outcome = await first;
  client.destroy();
  peer.destroy();
  assert.equal(outcome, "response");
});

test("timers run in order, and one that is due can still be canceled", async () => {
  const clock = new SystemClock();
  const ran: string[] = [];
  clock.after(1, () => {
    ran.push("first");
    canceled.cancel();
  });
  const canceled = clock.after(1, () => ran.push("canceled"));
  clock.after(1, () => ran.push("last"));
  pause(5);
  await setTimeout(1);
  await setImmediate();
  assert.deepEqual(ran, ["first", "last"]);
});
