/**
 * How removing an instance would affect the quorum of each range: for pages, the evict tool and auto-forget.
 *
 *     writes   a range is below quorum if, without the instance, fewer than minSuccess can take its rows
 *     reads    a range is below quorum if, without the instance, more than the tolerated number of its holders are
 *              unavailable: an acknowledged sample may then be on none that responds
 */
import { compareText } from "./instance.ts";
import { type Member, RingView, servesReads, takesWrites } from "./ring-view.ts";
import { TOKEN_SPACE } from "./token-table.ts";

export interface Impact {
  /** Ranges between two tokens of the ring as it is. */
  readonly ranges: number;
  readonly writes: Loss;
  readonly reads: Loss;
}

export interface Loss {
  readonly rangesBelowQuorum: number;
  /** Share of the keys, 0 to 1. */
  readonly share: number;
  /** Ids of other instances that are missing there already, most ranges first. */
  readonly because: readonly string[];
}

/** The ring as it is, if no instance is named. */
export function whatIf(view: RingView, without?: string): Impact {
  const stays = ({ instance }: Member): boolean => instance.id !== without;
  // Not a subset of the view: removing a zone's last instance removes the zone.
  const remaining =
    without === undefined ? view : new RingView(view.members.filter(stays), view.options);
  return {
    ranges: view.table.tokens.length,
    writes: writeLoss(view, remaining),
    reads: readLoss(view, stays),
  };
}

function writeLoss({ table }: RingView, remaining: RingView): Loss {
  if (table.tokens.length === 0) return { rangesBelowQuorum: 0, share: 1, because: [] };
  const loss = new LossTally();
  for (const [range, token] of table.tokens.entries()) {
    // The remaining ring has a subset of the tokens, so all keys of a range have the same replicas in it.
    const lastKey = (token - 1) >>> 0;
    if (remaining.writeSet(lastKey).isEnough) continue;
    const unfit = remaining.owners(lastKey).filter((member) => !takesWrites(member));
    loss.add(table.rangeSize(range), unfit);
  }
  return loss.result();
}

function readLoss(view: RingView, stays: (member: Member) => boolean): Loss {
  const loss = new LossTally();
  for (let range = 0; range < view.table.tokens.length; range++) {
    const { holders, tolerated } = view.readSetOfRange(range);
    const missing = holders.filter((member) => !stays(member) || !servesReads(member));
    if (view.countUnits(missing) <= tolerated) continue;
    loss.add(view.table.rangeSize(range), missing.filter(stays));
  }
  return loss.result();
}

class LossTally {
  readonly #rangesOf = new Map<string, number>();
  #ranges = 0;
  #keys = 0;

  add(keys: number, because: readonly Member[]): void {
    this.#ranges++;
    this.#keys += keys;
    for (const { instance } of because) {
      this.#rangesOf.set(instance.id, (this.#rangesOf.get(instance.id) ?? 0) + 1);
    }
  }

  result(): Loss {
    const byCount = [...this.#rangesOf].sort(
      ([leftId, left], [rightId, right]) => right - left || compareText(leftId, rightId),
    );
    return {
      rangesBelowQuorum: this.#ranges,
      share: this.#keys / TOKEN_SPACE,
      because: byCount.map(([id]) => id),
    };
  }
}
