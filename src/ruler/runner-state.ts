/** The states of a group's runner, and how events change them. next-action.ts decides what the runner does in each. */
import type { Failure } from "./eval/group-evaluator.ts";

/** What a group has spent since it was last on time. */
interface Effort {
  readonly workMs: number;
  /** How long it has waited for the groups that it reads. */
  readonly waitedMs: number;
}

/** Storage has failed a rule, so the same time is evaluated again. */
interface Retrying extends Effort {
  readonly kind: "retrying";
  readonly failure: Failure;
  /** Since when storage has worked for the probe, on the monotonic clock. It is Infinity during an outage. */
  readonly upSinceMs: number;
  /** True once the API shows the failure. */
  readonly isShown: boolean;
}

export type Running =
  | { readonly kind: "on-time" }
  /** The group was taken over, has skipped times, or is late. */
  | ({ readonly kind: "catching-up" } & Effort)
  | Retrying;

export type RunnerState =
  | Running
  /** Another ruler may have run the group while this one was paused or cut off. */
  | { readonly kind: "outdated"; readonly before: Running };

export type RunnerEvent =
  | { readonly kind: "resumed" | "suspected" | "reloading" | "skipped" }
  | { readonly kind: "evaluated"; readonly durationMs: number; readonly isOnTime: boolean }
  | { readonly kind: "failed"; readonly failure: Failure; readonly startMs: number }
  | { readonly kind: "waited-for-outage"; readonly hasShownFailure: boolean }
  | { readonly kind: "waited-for-inputs"; readonly durationMs: number };

export const FIRST_STATE: Running = { kind: "catching-up", workMs: 0, waitedMs: 0 };

export function effortOf(state: Running): Effort {
  if (state.kind === "on-time") return { workMs: 0, waitedMs: 0 };
  return { workMs: state.workMs, waitedMs: state.waitedMs };
}

export function after(state: RunnerState, event: RunnerEvent): RunnerState {
  if (state.kind !== "outdated") {
    if (event.kind === "suspected") return { kind: "outdated", before: state };
    return afterRunning(state, event);
  }
  if (event.kind === "reloading") return state.before;
  // The duration of an evaluation that met a pause says nothing about its rules.
  const counted = event.kind === "evaluated" ? { ...event, durationMs: 0 } : event;
  return { kind: "outdated", before: afterRunning(state.before, counted) };
}

function afterRunning(state: Running, event: RunnerEvent): Running {
  const { workMs, waitedMs } = effortOf(state);
  const behind =
    state.kind === "retrying" ? state : { kind: "catching-up" as const, workMs, waitedMs };
  switch (event.kind) {
    case "suspected":
    case "reloading":
      return state;
    case "resumed":
      return { kind: "catching-up", workMs, waitedMs };
    case "skipped":
      return behind;
    case "evaluated":
      if (event.isOnTime) return { kind: "on-time" };
      return { kind: "catching-up", workMs: workMs + event.durationMs, waitedMs };
    case "failed": {
      const { failure, startMs: upSinceMs } = event;
      if (state.kind !== "retrying")
        return { kind: "retrying", failure, upSinceMs, isShown: false, workMs, waitedMs };
      return { ...state, failure, upSinceMs: Math.min(state.upSinceMs, upSinceMs) };
    }
    case "waited-for-outage": {
      // The outage has held up the inputs too, so the wait for them begins again.
      if (state.kind !== "retrying") return { kind: "catching-up", workMs, waitedMs: 0 };
      const isShown = state.isShown || event.hasShownFailure;
      return { ...state, waitedMs: 0, upSinceMs: Infinity, isShown };
    }
    case "waited-for-inputs":
      return { ...behind, waitedMs: waitedMs + event.durationMs };
  }
}
