/**
 * Tells `Outages` of failing pushes that this process has not seen, because they went to other distributors or came before its
 * start. Only a late group asks. `lateMs` is how long its next evaluation has been due.
 */
import { DEFAULT_RULE_OFFSET_MS } from "../model/limits/constants.ts";
import { type Outages, OWN_OUTAGE_MS } from "./outages.ts";
import type { Senders } from "./senders.ts";

interface Dependencies {
  readonly outages: Outages;
  readonly senders: Senders;
}

/** An outage goes on if pushes fail now, and none was stored while the group was late. So any stored push ends the wait. */
export async function learnOfOutage(
  tenant: string,
  lateMs: number,
  { outages, senders }: Dependencies,
): Promise<void> {
  const { idleMs = 0 } = (await senders.progressOf(tenant)) ?? {};
  if (idleMs <= Math.max(DEFAULT_RULE_OFFSET_MS, lateMs - OWN_OUTAGE_MS)) return;
  if (!(await senders.areFailing(tenant))) return;
  const { firstAgoMs = 0 } = (await senders.failuresOf(tenant)) ?? {};
  outages.noteFailure(tenant, Math.min(idleMs, firstAgoMs));
}

/** Call once at a takeover: the last owner may have been waiting for the backlog of an outage that is over. */
export async function learnOfPastOutage(
  tenant: string,
  lateMs: number,
  { outages, senders }: Dependencies,
): Promise<void> {
  if (lateMs <= OWN_OUTAGE_MS) return;
  const failures = await senders.failuresOf(tenant);
  if (failures === undefined) return;
  const { firstAgoMs, lastAgoMs } = failures;
  outages.noteOutage(tenant, Math.min(firstAgoMs, lateMs) - lastAgoMs, lastAgoMs);
}
