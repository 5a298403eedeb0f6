/** When a group is renamed, or deleted after its rules have moved, a group that has one of them takes over its ledger (decision 0056). */
import { isSameRule } from "../eval/rule-state.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { Cursor, Progress, StoredCorrections } from "../store/state-format.ts";
import { Ledger } from "./ledger.ts";
import { type RuleText, recordingRules } from "./rule-texts.ts";
import type { WatchDependencies, WatchedGroup } from "./watched-group.ts";
import { lastWrittenMs, type WrittenDependencies } from "./written-steps.ts";

type Dependencies = WatchDependencies & WrittenDependencies;

interface Left {
  readonly id: string;
  readonly cursor: Cursor;
  readonly stored: StoredCorrections;
}

/** `groups` are those of one tenant on this ruler, and `ids` are all of its groups. Returns false if it must be repeated. */
export async function inheritLedgers(
  groups: ReadonlyMap<string, WatchedGroup>,
  ids: readonly string[],
  signal: AbortSignal,
  deps: Dependencies,
): Promise<boolean> {
  const some = groups.values().next().value?.ledger.current.plan;
  const progress = some && (await deps.state.recentProgress(signal));
  if (some === undefined || progress === undefined) return false;
  for (const left of leftLedgers(progress, some.stored.tenant, new Set(ids))) {
    const texts = await textsOf(left, some, signal, deps);
    if (texts === undefined) return false;
    const rules = [...texts.values()].flatMap(({ plan }) => recordingRules(plan));
    const heir = groups.get(heirOf(some.stored.tenant, rules, deps) ?? "");
    const last = left.stored.versions.at(-1)!;
    if (heir === undefined || !texts.has(last.id) || heir.ledger.has(last)) continue;
    const { ledger } = heir;
    for (const [id, text] of texts) texts.set(id, renamed(text, ledger.current.plan));
    const { plan } = texts.get(last.id)!;
    const { timeMs } = left.cursor;
    // A group that no ruler saw being removed has lasted until its heir began.
    const endMs =
      left.stored.removedMs ??
      Math.max(
        await lastWrittenMs(plan, timeMs, signal, deps),
        beganMs(ledger, rules) + plan.offsetMs,
      );
    const old = new Ledger(plan, timeMs, timeMs, deps.evaluation);
    const nowMs = deps.clock.nowMs();
    old.restore(left.stored, texts, nowMs);
    old.close(old.current, Math.max(timeMs, endMs) - plan.offsetMs, nowMs);
    for (const item of old.current.items) old.mark(item, [timeMs - plan.offsetMs, Infinity], false);
    if (!heir.inherit(old)) return false;
  }
  return true;
}

/** Returns the ledgers of the tenant's groups that are gone, unless a ledger that was saved later has their last version. */
function leftLedgers(progress: Progress, tenant: string, ids: ReadonlySet<string>): Left[] {
  const all: Left[] = [];
  for (const [id, cursor] of progress)
    if (id.startsWith(`${tenant}/`) && cursor.corrections)
      all.push({ id, cursor, stored: cursor.corrections });
  const seen = new Set<string>();
  return all
    .sort((left, right) => right.stored.savedMs - left.stored.savedMs)
    .filter(({ id, stored }) => {
      const keys = stored.versions.map((one) => `${one.id} ${one.fromMs}`);
      const isLeft = !ids.has(id) && keys.length > 0 && !seen.has(keys.at(-1)!);
      for (const key of keys) seen.add(key);
      return isLeft;
    });
}

/** Returns undefined if the bucket fails. */
async function textsOf(
  left: Left,
  some: GroupPlan,
  signal: AbortSignal,
  { state, texts }: Dependencies,
): Promise<Map<string, RuleText> | undefined> {
  const plan = { ...some, stored: { ...some.stored, id: left.id } };
  const found = new Map<string, RuleText>();
  for (const { id } of left.stored.versions) {
    const read = await state.attempt(
      "read the text of a removed group",
      signal,
      async (limited) => ({
        text: await texts.read(plan, id, limited),
      }),
    );
    if (read === undefined) return undefined;
    if (read.text !== undefined) found.set(id, read.text);
  }
  return found;
}

function renamed({ plan, backfilled }: RuleText, heir: GroupPlan): RuleText {
  return { plan: { ...plan, stored: { ...heir.stored, group: plan.stored.group } }, backfilled };
}

/** Returns the lowest ID of the groups that have one of these rules, so that all rulers choose the same. */
function heirOf(
  tenant: string,
  rules: readonly Rule[],
  { writersOf }: Dependencies,
): string | undefined {
  return rules
    .flatMap((rule) => writersOf(tenant, rule.name).filter((one) => isSameRule(one.rule, rule)))
    .map(({ plan }) => plan.stored.id)
    .sort()[0];
}

/** Returns the last sample time before the group had one of these rules. */
function beganMs({ former, current }: Ledger, rules: readonly Rule[]): number {
  const first = former.find(({ items }) =>
    items.some((item) => rules.some((rule) => isSameRule(item.rule, rule))),
  );
  return (first ?? current).span[0] - 1;
}
