/** Finds the groups whose recording rules read each other in a circle (docs/internals/decisions/0058-circles-of-groups.md). */
import { compareText } from "../base/text-order.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { type Evaluation, type Read, readsOf, readsOwnTenant } from "./corrections/rule-reads.ts";
import { shareSteps } from "./corrections/steps.ts";
import { fixedValueOf, mayRead, parsedSelectors } from "./eval/rule-inputs.ts";
import type { GroupPlan } from "./plan.ts";
import type { Rule } from "./rules/types.ts";

/** This is a group's place in a circle. Its rules go by name, so that their former texts count too. */
export interface CircleMember {
  /** The order of these groups decides between steps with the same time. Circles that share a group are one. */
  readonly groups: readonly GroupPlan[];
  /** The keys are the group's rules in the circle. Each has the rules of later groups whose results of its own time it must not see. */
  readonly rules: ReadonlyMap<string, readonly Rule[]>;
}

export type CircleOf = (plan: GroupPlan) => CircleMember | undefined;

interface Node {
  readonly plan: GroupPlan;
  readonly rule: Rule;
}

interface Edge {
  readonly reader: Node;
  readonly writer: Node;
  /** A step of the reader may read one of the writer that has the same time. */
  readonly isTie: boolean;
}

/** Tells whether a selector may read samples from after its step. Time gives no order to a circle through it. */
export function readsAhead({ aheadMs, fixed }: Read): boolean {
  return aheadMs > 0 || fixed !== undefined;
}

/** `plans` are the groups of one tenant. The keys of the result are group IDs. */
export function circlesOf(
  plans: readonly GroupPlan[],
  evaluation: Evaluation,
): Map<string, CircleMember> {
  const edges = new Map<Node, Edge[]>();
  for (const nodes of candidates(plans)) {
    const named = Map.groupBy(nodes, ({ rule }) => rule.name);
    for (const reader of nodes) {
      const reads = readsOf(reader.plan, reader.rule, evaluation).filter((one) => !readsAhead(one));
      const edgesOf = ({ name, matchers, aheadMs }: Read): Edge[] =>
        (name === undefined ? nodes : (named.get(name) ?? []))
          .filter(({ rule }) => mayRead([matchers], rule))
          .map((writer) => ({
            reader,
            writer,
            isTie: aheadMs === 0 && shareSteps(reader.plan, writer.plan),
          }));
      edges.set(reader, reads.flatMap(edgesOf));
    }
  }
  const circles = cycles(edges.keys(), (node) => edges.get(node)!.map(({ writer }) => writer));
  const inner = circles.filter(spansGroups).flatMap((nodes) => {
    const own = new Set(nodes);
    return nodes.flatMap((node) => edges.get(node)!.filter(({ writer }) => own.has(writer)));
  });
  return membersOf(Map.groupBy(inner, ({ reader }) => reader.plan));
}

/** Returns the sets of rules whose names form a circle. Few do, which saves comparing hundreds of readers with hundreds of writers. */
function candidates(plans: readonly GroupPlan[]): Node[][] {
  const all = plans
    .filter(readsOwnTenant)
    .flatMap((plan) =>
      plan.rules.flatMap((rule) => (rule.kind === "record" ? { plan, rule } : [])),
    );
  if (!spansGroups(all)) return [];
  const named = Map.groupBy(all, ({ rule }) => rule.name);
  const namesOf = (matchers: readonly Matcher[]): string[] => {
    const name = fixedValueOf(matchers, METRIC_NAME);
    if (name !== undefined) return named.has(name) ? [name] : [];
    const tests = matchers
      .filter((one) => one.name === METRIC_NAME)
      .map((one) => compileMatcher(one));
    return [...named.keys()].filter((one) => tests.every((test) => test.matches(one)));
  };
  // The stored rules outlast a change of limits, so they are not parsed again then.
  const stored = plans.flatMap(({ stored: { group }, limits }) =>
    group.rules.map((rule) => ({ rule, limits })),
  );
  const texts = Map.groupBy(stored, ({ rule }) => rule.name);
  const namesReadBy = (name: string): string[] =>
    texts.get(name)!.flatMap(({ rule, limits }) => parsedSelectors(rule, limits).flatMap(namesOf));
  return cycles(named.keys(), namesReadBy)
    .map((names) => names.flatMap((name) => named.get(name)!))
    .filter(spansGroups);
}

function spansGroups(nodes: readonly Node[]): boolean {
  return nodes.some(({ plan }) => plan !== nodes[0]!.plan);
}

function membersOf(edges: ReadonlyMap<GroupPlan, readonly Edge[]>): Map<string, CircleMember> {
  const members = new Map<string, CircleMember>();
  const inputsOf = (plan: GroupPlan) => edges.get(plan)!.map(({ writer }) => writer.plan);
  for (const plans of cycles(edges.keys(), inputsOf)) {
    const groups = ordered(plans, edges);
    for (const [at, plan] of groups.entries()) {
      const later = new Set(groups.slice(at + 1));
      const rules = new Map<string, Rule[]>();
      for (const { reader, writer, isTie } of edges.get(plan)!) {
        const hidden = rules.getOrInsert(reader.rule.name, []);
        if (isTie && later.has(writer.plan)) hidden.push(writer.rule);
      }
      members.set(plan.stored.id, { groups, rules });
    }
  }
  return members;
}

/** A group follows those that it reads at its own time. Where that is impossible, the one that is evaluated first leads. */
function ordered(plans: GroupPlan[], edges: ReadonlyMap<GroupPlan, readonly Edge[]>): GroupPlan[] {
  const left = new Set(
    plans.toSorted(
      (a, b) =>
        a.offsetMs - b.offsetMs ||
        compareText(a.stored.namespace, b.stored.namespace) ||
        compareText(a.stored.name, b.stored.name),
    ),
  );
  const isFree = (plan: GroupPlan): boolean =>
    !edges
      .get(plan)!
      .some(({ writer, isTie }) => isTie && writer.plan !== plan && left.has(writer.plan));
  return plans.map(() => {
    const first = left.values().find(isFree) ?? left.values().next().value!;
    left.delete(first);
    return first;
  });
}

/** Returns the strongly connected components that have a cycle, by Tarjan's algorithm. A long chain would overflow the call stack. */
function cycles<Item>(items: Iterable<Item>, inputsOf: (item: Item) => readonly Item[]): Item[][] {
  const found: Item[][] = [];
  const open: Item[] = [];
  /** An item has its position in `open`, and Infinity once its component is complete. */
  const places = new Map<Item, number>();
  const enter = (item: Item) => {
    const [inputs, at] = [new Set(inputsOf(item)), open.push(item) - 1];
    places.set(item, at);
    return { at, lowest: at, readsItself: inputs.has(item), inputs: inputs.values() };
  };
  for (const root of items) {
    const path = places.has(root) ? [] : [enter(root)];
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const { done, value } = top.inputs.next();
      if (done !== true) {
        if (places.has(value)) top.lowest = Math.min(top.lowest, places.get(value)!);
        else path.push(enter(value));
        continue;
      }
      path.pop();
      if (top.lowest < top.at) {
        path.at(-1)!.lowest = Math.min(path.at(-1)!.lowest, top.lowest);
        continue;
      }
      const component = open.splice(top.at);
      for (const item of component) places.set(item, Infinity);
      if (component.length > 1 || top.readsItself) found.push(component);
    }
  }
  return found;
}
