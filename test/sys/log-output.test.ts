import assert from "node:assert/strict";
import { test } from "node:test";
import { LogOutput, WAITING_BYTES_MAX } from "../../src/sys/log-output.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** Takes `room` bytes, then fails with `code`. */
function outputTo(code: string, room: number) {
  const clock = new TestClock();
  const sink = { room, text: "" };
  const output = new LogOutput(clock, (bytes) => {
    if (sink.room === 0) throw Object.assign(new Error(code), { code });
    const taken = bytes.subarray(0, sink.room);
    sink.room -= taken.length;
    sink.text += Buffer.from(taken).toString();
    return taken.length;
  });
  return { clock, sink, output };
}

test("on a full disk lines are counted as lost, and the next one begins on a new line", () => {
  const { sink, output } = outputTo("ENOSPC", 6);
  for (const line of ["one\n", "two\n", "three\n"]) output.write(line);
  sink.room = Infinity;
  output.write("four\n");
  assert.deepEqual([sink.text, output.lostLines], ["one\ntw\nfour\n", 2]);
});

test("lines wait for a full pipe, and arrive whole and in order", async () => {
  const { clock, sink, output } = outputTo("EAGAIN", 6);
  for (const line of ["one\n", "two\n", "three\n"]) output.write(line);
  await clock.advance(1000);
  sink.room = Infinity;
  await clock.advance(1000);
  assert.deepEqual([sink.text, output.lostLines, clock.timersWaiting], ["one\ntwo\nthree\n", 0, 0]);
});

test("only so many bytes wait", () => {
  const { sink, output } = outputTo("EAGAIN", 0);
  for (let i = 0; i < 7; i++) output.write("x".repeat(WAITING_BYTES_MAX / 4));
  sink.room = Infinity;
  output.write("y");
  assert.deepEqual([sink.text.length, output.lostLines], [WAITING_BYTES_MAX + 1, 3]);
});
