/** Under which quorums samples were written (write-quorums.ts, history.ts). */
import { codec, number } from "./codec.ts";

/** The least number of instances, and of zones, that have an acknowledged sample. */
export interface Quorum {
  /** Replicas. Disk records store it under this name. */
  readonly copies: number;
  readonly zones: number;
}

export interface PastQuorum extends Quorum {
  /** No sample written under it has a later timestamp. 0: repair has copied them all. */
  readonly untilMs: number;
}

export const QUORUM_FIELDS = {
  /** The quorum that a distributor waits for. */
  writeQuorum: codec<Quorum>({ key: "write_quorum", parse: parseQuorum, format: quorumText }),
  /** The quorums under which an ingester accepted samples. */
  quorums: codec<readonly PastQuorum[]>({
    key: "write_quorums",
    parse: parseQuorums,
    format: quorumsText,
  }),
  /** Its `quorums` say nothing of disks that had this name before this time. */
  historySinceMs: number("history_since_ms"),
  /** How often repair has ended weak `quorums` of this name. */
  quorumRepairs: number("quorum_repairs"),
};

/** "2/1" */
export function quorumText({ copies, zones }: Quorum): string {
  return `${copies}/${zones}`;
}

function parseQuorum(value: string): Quorum | undefined {
  const match = /^([1-8])\/([1-8])$/.exec(value);
  return match === null ? undefined : { copies: Number(match[1]), zones: Number(match[2]) };
}

/** "1/1@1700000000000,2/1@1700003600000": each quorum once, with its latest time. */
export function quorumsText(quorums: readonly PastQuorum[]): string {
  const latest = new Map<string, number>();
  for (const quorum of quorums) {
    const name = quorumText(quorum);
    latest.set(name, Math.max(latest.get(name) ?? 0, quorum.untilMs));
  }
  return Array.from(latest, ([name, untilMs]) => `${name}@${untilMs}`)
    .sort()
    .join();
}

export function parseQuorums(value: string): PastQuorum[] {
  return value.split(",").flatMap((part) => {
    const [name = "", time = ""] = part.split("@");
    const quorum = parseQuorum(name);
    return quorum && /^\d{1,15}$/.test(time) ? [{ ...quorum, untilMs: Number(time) }] : [];
  });
}
