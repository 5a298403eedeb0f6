/** Several processes that run seeds side by side: a run uses one core. */
import { fork } from "node:child_process";
import { once } from "node:events";
import type { RunReport } from "./run.ts";

export interface Job {
  run(seed: number): Promise<RunReport>;
  end(): void;
}

/** About 10 MB of each run stay in memory, so a process is replaced after so many. */
const RUNS_PER_PROCESS = 50;

export function startJob(): Job {
  let job = startProcess();
  let runs = 0;
  return {
    run: (seed) => {
      if (runs > 0 && runs % RUNS_PER_PROCESS === 0) {
        job.end();
        job = startProcess();
      }
      runs++;
      return job.run(seed);
    },
    end: () => job.end(),
  };
}

function startProcess(): Job {
  const child = fork(new URL("child.ts", import.meta.url));
  const ended = once(child, "exit").then(([code]): never => {
    throw new Error(`a process of the simulator ended with code ${code}`);
  });
  // Once there is nothing left to run, it may.
  ended.catch(() => {});
  return {
    run: async (seed) => {
      const answer = once(child, "message");
      child.send(seed);
      const [report] = await Promise.race([answer, ended]);
      return report as RunReport;
    },
    end: () => child.disconnect(),
  };
}
