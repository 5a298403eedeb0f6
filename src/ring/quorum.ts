/**
 * Tracks the quorum of one push, and decides its response.
 *
 * Rows with the same replica set have the same outcome and count as one group. For a group with n replicas and minSuccess m:
 *
 *     stored    m replicas succeeded
 *     refused   more than n − m failed by the client's fault (bad data, a tenant's limit): sending it again would not help
 *     failed    more than n − m failed otherwise, or all have answered and neither can be said: send it again
 *
 * The push succeeds when all groups are stored, without waiting for the other replicas. It fails at the first group that
 * failed. If a group is refused the others are waited for, since one of them may fail yet: a 4xx would make the client
 * drop rows that it has to send again. (Mimir answers with whichever comes first.)
 */
import { assert } from "../base/assert.ts";

/** Whose fault a failure is. */
export type ErrorFamily = "client" | "server";

export interface QuorumGroup {
  /** Replicas that the rows are sent to; at least minSuccess. */
  readonly replicas: number;
  readonly minSuccess: number;
}

export type QuorumVerdict =
  | { readonly outcome: "pending" | "stored" }
  /** `cause` is what the caller passed with the failure that decided. */
  | { readonly outcome: "refused" | "failed"; readonly cause: unknown; readonly group: number };

const PENDING: QuorumVerdict = { outcome: "pending" };
const STORED: QuorumVerdict = { outcome: "stored" };

/** The counters of a group, which follow each other in one array. */
const SUCCEEDED = 0;
const CLIENT_FAILED = 1;
const SERVER_FAILED = 2;
const DECIDED = 3;
const FIELDS = 4;

export class WriteQuorum {
  readonly #groups: readonly QuorumGroup[];
  readonly #counts: number[];
  #undecided: number;
  #refused: QuorumVerdict | undefined;
  #failed: QuorumVerdict | undefined;
  /** The last server's failure, for a group that ends with one of each: it is sent again, so that is its cause. */
  #serverCauses: Map<number, unknown> | undefined;

  constructor(groups: readonly QuorumGroup[]) {
    this.#groups = groups;
    this.#counts = new Array<number>(FIELDS * groups.length).fill(0);
    this.#undecided = groups.length;
    assert(
      groups.every(({ replicas, minSuccess }) => replicas >= minSuccess && minSuccess > 0),
      "a group with too few replicas is refused before it is sent",
    );
  }

  /** One replica has the rows of these groups. */
  succeeded(groups: Iterable<number>): void {
    for (const group of groups) this.#count(group, SUCCEEDED, undefined);
  }

  /** One replica does not have the rows of these groups. */
  failed(groups: Iterable<number>, family: ErrorFamily, cause: unknown): void {
    this.#serverCauses ??= new Map();
    for (const group of groups) {
      if (family === "server") this.#serverCauses.set(group, cause);
      this.#count(group, family === "client" ? CLIENT_FAILED : SERVER_FAILED, cause);
    }
  }

  get verdict(): QuorumVerdict {
    if (this.#failed !== undefined) return this.#failed;
    if (this.#undecided > 0) return PENDING;
    return this.#refused ?? STORED;
  }

  #count(group: number, field: number, cause: unknown): void {
    const counts = this.#counts;
    const at = FIELDS * group;
    counts[at + field] = (counts[at + field] ?? 0) + 1;
    const { replicas, minSuccess } = this.#groups[group] as QuorumGroup;
    const succeeded = counts[at + SUCCEEDED] ?? 0;
    const clientFailed = counts[at + CLIENT_FAILED] ?? 0;
    const serverFailed = counts[at + SERVER_FAILED] ?? 0;
    const answers = succeeded + clientFailed + serverFailed;
    assert(answers <= replicas, "each replica answers once for a group");
    if (counts[at + DECIDED] === 1) return;
    if (succeeded < minSuccess) {
      const mayFail = replicas - minSuccess;
      if (clientFailed > mayFail) this.#refused ??= { outcome: "refused", cause, group };
      else if (serverFailed > mayFail || answers === replicas) {
        this.#failed ??= {
          outcome: "failed",
          cause: this.#serverCauses?.get(group) ?? cause,
          group,
        };
      } else return;
    }
    counts[at + DECIDED] = 1;
    this.#undecided--;
  }
}
