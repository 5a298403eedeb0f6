/** For `node --import`: prints the process's CPU seconds and peak resident bytes as it exits. */
import { readFileSync, writeSync } from "node:fs";

process.once("exit", () => {
  const { user, system } = process.cpuUsage();
  const peakKib = /^VmHWM:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1];
  writeSync(1, `usage ${(user + system) / 1e6} ${1024 * Number(peakKib)}\n`);
});
