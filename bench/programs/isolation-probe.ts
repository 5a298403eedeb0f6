/** Pushes single samples until it is told to stop. A thread of its own keeps the benchmark's large transfers out of its times. */
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";
import { mainThreadCpuMs } from "../process-usage.ts";
import { bodyOf, push } from "./isolation-load.ts";

export interface LongestPush {
  wallMs: number;
  /** Of the server's main thread. */
  cpuMs: number;
}

const WARM_UP_PUSHES = 50;

const server = workerData as { readonly writeUrl: string; readonly pid: number };
const probe = (): Promise<void> => push(server, "other", bodyOf(0, 1, Date.now(), "probe"));
const state = { isDone: false };
parentPort?.once("message", () => (state.isDone = true));

for (let i = 0; i < WARM_UP_PUSHES; i++) await probe().then(() => sleep(2));
parentPort?.postMessage("ready");
const longest: LongestPush = { wallMs: 0, cpuMs: 0 };
while (!state.isDone) {
  const [startMs, startCpuMs] = [performance.now(), mainThreadCpuMs(server.pid)];
  await probe();
  longest.wallMs = Math.max(longest.wallMs, performance.now() - startMs);
  longest.cpuMs = Math.max(longest.cpuMs, mainThreadCpuMs(server.pid) - startCpuMs);
  await sleep(2);
}
parentPort?.postMessage(longest);
