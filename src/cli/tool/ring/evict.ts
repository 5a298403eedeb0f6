/**
 * `muninn tool ring evict`: takes an instance that will not come back out of its rings.
 *
 *     check     known, at the given address, silent, and nothing falls below quorum without it (or --force)
 *     forget    asked of the first member that answers, which tells the others by gossip
 *     wait      until each member that was named no longer shows it, or the timeout is over
 */

import type { Clock } from "../../../base/clock.ts";
import { errorMessage } from "../../../base/errors.ts";
import { closest } from "../../../config/key-table.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { age, harmless, some } from "../table.ts";
import { hasLoss, quorumLines } from "./quorum-text.ts";
import type { RingArguments } from "./ring-arguments.ts";
import { RING_NAMES, type RingClient, readFirst } from "./ring-client.ts";
import type { RingInstance, RingPage } from "./ring-page.ts";

const POLL_PERIOD_MS = 500;

/** An instance in the ring of `client`. */
interface Entry {
  readonly client: RingClient;
  readonly instance: RingInstance;
}

export async function evict(
  ringArguments: RingArguments,
  machine: CommandMachine,
): Promise<ExitCode> {
  const { force, dryRun, json } = ringArguments;
  const id = ringArguments.instanceId;
  if (id === undefined) throw new CommandError("evict needs --instance-id=ID");
  const say = json ? machine.err : machine.out;
  const [{ client, instance }, ...companions] = await findEntries(id, ringArguments);
  const page = await client.read({ without: id });
  const objections = objectionsTo(instance, page, { ...ringArguments, ring: client.ring });
  // The member would refuse such an entry only after the others are gone.
  for (const other of objections.length === 0 ? companions : []) {
    if (other.instance.isAlive)
      objections.push(`${harmless(id)} is still alive in the ${other.client.ring} ring`);
  }
  say(descriptionOf(instance));
  for (const line of impactLines(page)) say(`  ${line}`);
  for (const other of companions)
    say(`  also in the ${other.client.ring} ring: ${descriptionOf(other.instance)}`);
  const report = (outcome: string): void => {
    if (json) machine.out(JSON.stringify({ instance: id, outcome, objections }));
  };
  for (const objection of objections) say(`${force ? "forced" : "refused"}: ${objection}`);
  if (objections.length > 0 && !force) {
    say("Nothing was changed. --force evicts it anyway.");
    report("refused");
    return EXIT.refused;
  }
  if (dryRun) {
    say(`dry run: ${harmless(id)} would be removed from the ring; nothing was changed`);
    report("dry-run");
    return EXIT.ok;
  }
  const entries = [{ client, instance }, ...companions];
  for (const entry of entries) {
    const answer = await entry.client.forget(entry.instance.id, force);
    if (answer.kind !== "refused") continue;
    say(`refused by ${client.url}: ${harmless(answer.message)} (${entry.client.ring} ring)`);
    report("refused");
    return EXIT.refused;
  }
  const isGone = await waitUntilGone(id, entries, ringArguments, machine.clock, say);
  if (isGone && instance.isAlive && instance.state !== "SUSPECT") {
    say(
      `${harmless(id)} is alive: it registers again with its next heartbeat unless it is stopped`,
    );
  }
  report(isGone ? "evicted" : "not-confirmed");
  return isGone ? EXIT.ok : EXIT.refused;
}

/** First the instance that was named, in the first ring that has it; then the other entries of its process or machine. */
async function findEntries(
  id: string,
  { clients, isRingDefault }: RingArguments,
): Promise<[Entry, ...Entry[]]> {
  const { client, page } = await readFirst(clients);
  const entries = page.instances.map((instance) => ({ client, instance }));
  // A sidecar's samples have no replica, and without its entry queries would silently omit them.
  const others = RING_NAMES.filter((name) => name !== client.ring && name !== "sidecar");
  for (const other of isRingDefault ? others.map((name) => client.of(name)) : []) {
    for (const instance of (await other.read()).instances)
      entries.push({ client: other, instance });
  }
  const named = entries.find(({ instance }) => instance.id === id);
  if (named === undefined) throw unknownInstance(entries, id, client);
  const isCompanion = ({ client: { ring }, instance }: Entry): boolean => {
    const [hasId, hasAddress] = [instance.id === id, instance.address === named.instance.address];
    // A live instance that shares only one of the two is another process. An ingester goes only by name, after its checks.
    const isOwn = instance.isAlive ? hasId && hasAddress : hasId || hasAddress;
    return isOwn && ring !== named.client.ring && ring !== "ingester";
  };
  return [named, ...entries.filter(isCompanion)];
}

function unknownInstance(entries: readonly Entry[], id: string, { url }: RingClient): CommandError {
  const ids = [...new Set(entries.map(({ instance }) => instance.id))];
  const near = closest(id, ids);
  const hint = near === undefined ? "" : `; did you mean ${harmless(near)}?`;
  const known = ids.length === 0 ? "the ring is empty" : `it has ${some(ids, 20)}`;
  return new CommandError(
    `no instance ${harmless(id)} in the ring that ${url} sees${hint} (${known})`,
  );
}

function objectionsTo(
  instance: RingInstance,
  { impact }: RingPage,
  { ring, address }: RingArguments,
): string[] {
  if (address !== undefined && address !== instance.address) {
    throw new CommandError(
      `${harmless(instance.id)} is at ${harmless(instance.address)}, and not at ${address}: nothing was changed. (--address is the instance's own address, as \`muninn tool ring list\` shows it; the member to talk to is --url.)`,
    );
  }
  const objections: string[] = [];
  if (instance.state === "SUSPECT") {
    objections.push(
      `${harmless(instance.id)} does not respond to gossip probes, but has not been declared dead yet (last heartbeat ${age(instance.heartbeatAgeMs)} ago). Try again in a few seconds`,
    );
  } else if (instance.isAlive && instance.state === "LEAVING") {
    objections.push(
      `${harmless(instance.id)} is stopping, or has stopped and may be restarting (last heartbeat ${age(instance.heartbeatAgeMs)} ago). Try again when it is UNHEALTHY`,
    );
  } else if (instance.isAlive) {
    objections.push(
      `${harmless(instance.id)} is alive (${harmless(instance.state)}, last heartbeat ${age(instance.heartbeatAgeMs)} ago): it would re-register. Stop it first; one that was stopped cleanly with \`-ingester.ring.unregister-on-shutdown\` or after \`/ingester/prepare-shutdown\` needs no eviction`,
    );
  }
  if (ring !== "ingester") return objections;
  if (impact === undefined) {
    objections.push("this member does not report the impact on quorum");
  } else if (impact.reasonToKeep !== undefined) {
    objections.push(harmless(impact.reasonToKeep));
  } else if (hasLoss(impact.writes) || hasLoss(impact.reads)) {
    objections.push("quorum would be lost for some keys");
  }
  return objections;
}

function descriptionOf(instance: RingInstance): string {
  const zone = instance.zone === "" ? "" : ` in zone ${instance.zone}`;
  return harmless(
    `${instance.id}: ${instance.state} at ${instance.address}${zone}, last heartbeat ${age(instance.heartbeatAgeMs)} ago, ${instance.tokenCount} tokens`,
  );
}

function impactLines({ quorum, impact }: RingPage): string[] {
  const now = quorum === undefined ? [] : quorumLines(quorum).map((line) => `now,        ${line}`);
  const then = impact === undefined ? [] : quorumLines(impact).map((line) => `without it, ${line}`);
  return [...now, ...then];
}

async function waitUntilGone(
  id: string,
  entries: readonly Entry[],
  { clients, timeoutMs }: RingArguments,
  clock: Clock,
  say: (line: string) => void,
): Promise<boolean> {
  const untilMs = clock.monotonicMs() + timeoutMs;
  let waiting = clients.flatMap((member) =>
    entries.map(({ client, instance }) => ({ client: member.of(client.ring), instance, why: "" })),
  );
  for (;;) {
    const asked = waiting.map(async (entry) => ({
      ...entry,
      why: await whyNotGone(entry.client, entry.instance.id),
    }));
    waiting = (await Promise.all(asked)).filter(({ why }) => why !== "");
    if (waiting.length === 0) {
      say(
        `${harmless(id)} is out of the ring, as seen by ${clients.map(({ url }) => url).join(", ")}`,
      );
      return true;
    }
    if (clock.monotonicMs() >= untilMs) break;
    await new Promise<void>((resolve) => clock.after(POLL_PERIOD_MS, resolve));
  }
  say(`forgotten, but not everywhere after ${age(timeoutMs)}:`);
  for (const { client, why } of waiting) say(`  ${client.url}: ${why} (${client.ring} ring)`);
  return false;
}

/** Empty: it is gone there. */
async function whyNotGone(client: RingClient, id: string): Promise<string> {
  try {
    const { instances } = await client.read();
    const found = instances.find((other) => other.id === id);
    if (found === undefined || found.state === "LEFT") return "";
    return `still shows it (${harmless(found.state)}, last heartbeat ${age(found.heartbeatAgeMs)} ago)`;
  } catch (error) {
    return harmless(errorMessage(error));
  }
}
