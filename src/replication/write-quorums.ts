/**
 * How many copies an acknowledged sample is sure to have. That depends on the replication factor and the zones at the time of
 * the write, so each ingester publishes the quorums under which it took samples, and queries count on the weakest (reads.ts).
 */

import type { RingView } from "../ring/ring-view.ts";
import { DISTRIBUTOR_QUORUM_FACT, type Facts, QUORUMS_FACT } from "./state.ts";

export interface Quorum {
  /** Instances that have the sample, at least. */
  readonly copies: number;
  /** Zones that they are in, at least. */
  readonly zones: number;
}

export interface PastQuorum extends Quorum {
  /** No sample written under it has a later timestamp. 0: repair has copied them all. */
  readonly untilMs: number;
}

/** That of a process that is alone, and all that can be assumed of data whose history is unknown. */
export const SINGLE_COPY: Quorum = { copies: 1, zones: 1 };

/** A sample may be stamped later than it came (creation_grace_period, 10 m by default), and clocks differ. */
export const AHEAD_MS = 15 * 60_000;

export function quorumOf({ minSuccess, spansZones }: RingView): Quorum {
  return { copies: minSuccess, zones: spansZones ? minSuccess : 1 };
}

export function isWeaker(quorum: Quorum, than: Quorum): boolean {
  return quorum.copies < than.copies || quorum.zones < than.zones;
}

/** The least that any distributor may be waiting for: during a change they differ from each other and from us. */
export function weakestQuorum(ingesters: RingView, distributors: RingView): Quorum {
  let { copies, zones } = quorumOf(ingesters);
  for (const { instance } of distributors.members) {
    const theirs = parseQuorum(instance.versions[DISTRIBUTOR_QUORUM_FACT] ?? "");
    copies = Math.min(copies, theirs?.copies ?? copies);
    zones = Math.min(zones, theirs?.zones ?? zones);
  }
  return { copies, zones };
}

/** "2/1" */
export function quorumText({ copies, zones }: Quorum): string {
  return `${copies}/${zones}`;
}

/** "1/1@1700000000000,2/1@1700003600000": each quorum once, with its latest time. */
export function quorumsText(quorums: readonly PastQuorum[]): string {
  const latest = new Map<string, number>();
  for (const quorum of quorums) {
    const text = quorumText(quorum);
    latest.set(text, Math.max(latest.get(text) ?? 0, quorum.untilMs));
  }
  return Array.from(latest, ([text, untilMs]) => `${text}@${untilMs}`)
    .sort()
    .join();
}

/** Runs for every member in every query, so it does not parse. */
export function hasSingleCopies(facts: Facts): boolean {
  return facts[QUORUMS_FACT]?.includes("1/1@") ?? false;
}

export function parseQuorums(text: string): PastQuorum[] {
  return text.split(",").flatMap((part) => {
    const [name = "", time = ""] = part.split("@");
    const quorum = parseQuorum(name);
    const untilMs = Number(time);
    return quorum !== undefined && /^\d{1,15}$/.test(time) ? [{ ...quorum, untilMs }] : [];
  });
}

/** An entry of release 06bb0de has only its present replication factor, which is taken to hold until `untilMs`. */
export function quorumsOf(facts: Facts, present: Quorum, untilMs: number): PastQuorum[] {
  const told = facts[QUORUMS_FACT];
  if (told !== undefined) return parseQuorums(told);
  const factor = Number(facts["replication_factor"]);
  if (!(factor >= 1)) return [];
  const copies = Math.floor(factor / 2) + 1;
  return [{ copies, zones: Math.min(copies, present.zones), untilMs }];
}

function parseQuorum(text: string): Quorum | undefined {
  const match = /^([1-8])\/([1-8])$/.exec(text);
  return match === null ? undefined : { copies: Number(match[1]), zones: Number(match[2]) };
}
