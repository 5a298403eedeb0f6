/** The differences between two views as text, one line for each change. */
import { pushAll } from "../base/arrays.ts";
import { type Member, type RingView, shownState } from "./ring-view.ts";

export function ringEvents(before: RingView, after: RingView, holdsData: boolean): string[] {
  const old = byId(before);
  const now = byId(after);
  const texts: string[] = [];
  for (const [id, member] of now) {
    const earlier = old.get(id);
    if (earlier === undefined) {
      texts.push(`${id} (${member.instance.address}) joined the ring: ${shownState(member)}`);
    } else pushAll(texts, changesOf(earlier, member, holdsData));
  }
  for (const [id, { instance }] of old) {
    if (!now.has(id)) texts.push(`${id} (${instance.address}) left the ring`);
  }
  return texts;
}

function changesOf(before: Member, after: Member, holdsData: boolean): string[] {
  const { id } = after.instance;
  const texts: string[] = [];
  const [from, to] = [shownState(before), shownState(after)];
  if (from !== to) texts.push(`${id}: ${from} → ${to}`);
  if (holdsData && after.instance.lostDataAtMs > before.instance.lostDataAtMs) {
    texts.push(`${id} came back without its samples`);
  }
  if (before.instance.address !== after.instance.address) {
    texts.push(`${id} moved from ${before.instance.address} to ${after.instance.address}`);
  }
  if (before.instance.zone !== after.instance.zone) {
    texts.push(`${id}: zone "${before.instance.zone}" → "${after.instance.zone}"`);
  }
  if (before.instance.tokens !== after.instance.tokens && before.instance.tokens.length > 0) {
    texts.push(
      `${id}: tokens changed (${before.instance.tokens.length} → ${after.instance.tokens.length})`,
    );
  }
  return texts;
}

function byId(view: RingView): Map<string, Member> {
  return new Map(view.members.map((member) => [member.instance.id, member]));
}
