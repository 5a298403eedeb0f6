/** Replica repair on the ring page: how far each ingester is, and whether the next restart is safe. */

import type { RestartSafety } from "../../replication/restart-safety.ts";
import { stateOf } from "../../replication/state.ts";
import type { InstanceStatus } from "../../ring/status.ts";
import { type Html, html } from "../html.ts";
import { TONE_MARK, type Tone } from "../verdict.ts";

const REASONS_SHOWN = 10;

const TEXTS: Readonly<
  Record<RestartSafety["verdict"], { tone: Tone; title: string; advice: string }>
> = {
  safe: {
    tone: "good",
    title: "The next restart is safe",
    advice: "Every ingester has caught up with the other replicas. Restart one at a time.",
  },
  wait: {
    tone: "warn",
    title: "Wait before the next restart",
    advice: "Some samples may have fewer replicas than usual until repair finishes.",
  },
  unknown: {
    tone: "warn",
    title: "Not every ingester runs replica repair",
    advice:
      "All are ACTIVE, so one may be restarted if it keeps its disk. Samples that an ingester missed may have fewer replicas.",
  },
  never: {
    tone: "warn",
    title: "A restart interrupts writes",
    advice:
      "Tolerating the loss of one ingester takes three ingesters and a replication factor of 3.",
  },
};

export function restartCard({ verdict, reasons }: RestartSafety): Html {
  const { tone, title, advice } = TEXTS[verdict];
  const more = reasons.length - REASONS_SHOWN;
  return html`<section class="verdict ${tone}" role="status" data-key="restart">
<span class="tone" aria-hidden="true">${TONE_MARK[tone]}</span>
<div><h2>${title}</h2>
${reasons.length === 0 ? undefined : html`<ul>${reasons.slice(0, REASONS_SHOWN).map((reason) => html`<li>${reason}</li>`)}${more > 0 ? html`<li>and ${more} more</li>` : undefined}</ul>`}
<p>${advice}</p></div>
</section>`;
}

/** Null if it does not run, or has not said: an instance that is away is not caught up, whatever it said last. */
export function repairJson(
  instance: InstanceStatus,
): { state: string; progress: number; waiting_for: string | null } | null {
  const state = stateOf(instance).repair;
  if (state === undefined || !instance.isAlive || !instance.serving) return null;
  return { state: state.phase, progress: state.percent / 100, waiting_for: state.detail || null };
}

export function repairCell(instance: InstanceStatus, bar: (share: number) => Html): Html {
  const repair = repairJson(instance);
  if (repair === null) return html`–`;
  const { state, progress, waiting_for: why } = repair;
  if (state === "running") return html`${bar(progress)}${Math.round(100 * progress)}%`;
  if (why !== null) return html`<span title="${why}">waiting</span>`;
  return html`${state === "done" ? "caught up" : state}`;
}
