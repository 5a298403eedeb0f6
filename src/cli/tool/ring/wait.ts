/** `muninn tool ring wait`: returns when the members are ready and the next ingester may be restarted. */

import { errorMessage } from "../../../base/errors.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { age, harmless, some } from "../table.ts";
import type { RingArguments } from "./ring-arguments.ts";
import { RefusedError, type RingClient } from "./ring-client.ts";

const POLL_PERIOD_MS = 1_000;
const REPORT_PERIOD_MS = 10_000;
/** A member that has just started may not have heard of all the others yet. */
const HOPELESS_AFTER_MS = 15_000;

interface Obstacle {
  readonly text: string;
  /** Waiting does not remove it. */
  readonly isLasting?: boolean;
}

export async function wait(
  { clients, onlyReady, timeoutMs, json }: RingArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  const end = (outcome: string, text: string, reasons: readonly string[] = []): ExitCode => {
    out(json ? JSON.stringify({ outcome, reasons }) : [text, ...reasons].join("\n  "));
    return reasons.length === 0 ? EXIT.ok : EXIT.refused;
  };
  const startMs = clock.monotonicMs();
  let [hopefulMs, reportedMs] = [startMs, -Infinity];
  for (;;) {
    const found = await Promise.all(clients.map((client) => obstacleAt(client, onlyReady)));
    const obstacles = found.filter((one) => one !== undefined);
    if (obstacles.length === 0) {
      return onlyReady
        ? end("ready", "ready")
        : end("safe", "safe: the next ingester may be restarted");
    }
    const reasons = obstacles.map(({ text }) => harmless(text));
    const nowMs = clock.monotonicMs();
    if (!obstacles.every(({ isLasting }) => isLasting)) hopefulMs = nowMs;
    if (nowMs - hopefulMs >= HOPELESS_AFTER_MS) {
      return end(
        "not-safe",
        "not safe, and waiting does not help (--ready waits only for readiness):",
        reasons,
      );
    }
    if (nowMs - startMs >= timeoutMs) {
      return end("timeout", `gave up after ${age(timeoutMs)} (--timeout):`, reasons);
    }
    if (nowMs - reportedMs >= REPORT_PERIOD_MS) {
      err(`waiting: ${reasons.join("; ")}`);
      reportedMs = nowMs;
    }
    await new Promise<void>((resolve) => clock.after(POLL_PERIOD_MS, resolve));
  }
}

/** Rejects if the member refuses the request, because it would do so again. */
async function obstacleAt(client: RingClient, onlyReady: boolean): Promise<Obstacle | undefined> {
  try {
    // First, because a member that is starting may still see its own earlier entry as healthy.
    const whyNot = await client.whyNotReady();
    if (whyNot !== undefined) return { text: `${client.url} is not ready: ${whyNot}` };
    if (onlyReady) return undefined;
    const { restart } = await client.read();
    if (restart === undefined) throw new RefusedError(`${client.url} gives no verdict on restarts`);
    const { verdict, reasons } = restart;
    if (verdict === "safe") return undefined;
    return {
      text: `${client.url} says "${verdict}": ${some(reasons)}`,
      isLasting: verdict !== "wait",
    };
  } catch (error) {
    if (error instanceof RefusedError || !(error instanceof CommandError)) throw error;
    return { text: errorMessage(error) };
  }
}
