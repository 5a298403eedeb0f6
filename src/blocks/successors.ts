/** Which marked blocks a query can do without, by the successors that their marks record. */
import type { BucketIndex, DamagedBlock } from "./bucket-index.ts";

export interface Succession {
  /** Marked blocks whose samples are all in other blocks of the index. */
  readonly replaced: ReadonlySet<string>;
  /** Marked blocks with a successor that is missing or damaged, and what to say of them. */
  readonly stranded: ReadonlyMap<string, string>;
}

const KNOWN = new WeakMap<BucketIndex, Succession>();

/** A successor that is marked itself counts: it is read, replaced, or was deleted on purpose. */
export function successionOf(index: BucketIndex): Succession {
  const known = KNOWN.get(index);
  if (known !== undefined) return known;
  const { blocks, hiddenBlocks = [], deletionMarks } = index;
  const present = new Set([...blocks, ...hiddenBlocks].map(({ ulid }) => ulid));
  const recorded = new Map(deletionMarks.map(({ ulid, successors }) => [ulid, successors]));
  const replaced = new Set<string>();
  const stranded = new Map<string, string>();
  for (const [ulid, successors] of recorded) {
    if (successors === undefined || !present.has(ulid)) continue;
    const lost = successors.find((successor) => !present.has(successor));
    if (lost !== undefined) {
      stranded.set(
        ulid,
        `its replacement ${lost} is missing or damaged, and deleted samples may show`,
      );
    } else if (leadsTo(ulid, successors, recorded)) stranded.set(ulid, "it is its own replacement");
    else replaced.add(ulid);
  }
  const succession = { replaced, stranded };
  KNOWN.set(index, succession);
  return succession;
}

function leadsTo(
  ulid: string,
  successors: readonly string[],
  recorded: ReadonlyMap<string, readonly string[] | undefined>,
): boolean {
  const reached = new Set(successors);
  for (const one of reached) for (const next of recorded.get(one) ?? []) reached.add(next);
  return reached.has(ulid);
}

/**
 * The index as queries see it once the ignore delay of the marks in `due` is over. A stranded block
 * stays, with a warning: its successor may have had other samples too, or lacked deleted ones.
 */
export function withoutDue(index: BucketIndex, due: ReadonlySet<string>): BucketIndex {
  const { stranded } = successionOf(index);
  const isHidden = ({ ulid }: { ulid: string }): boolean => due.has(ulid) && !stranded.has(ulid);
  const doubtful = index.blocks.flatMap(({ ulid, minTimeMs, maxTimeMs }): DamagedBlock[] => {
    const message = due.has(ulid) ? stranded.get(ulid) : undefined;
    return message === undefined ? [] : [{ ulid, message, range: { minTimeMs, maxTimeMs } }];
  });
  return {
    ...index,
    blocks: index.blocks.filter((block) => !isHidden(block)),
    hiddenBlocks: index.blocks.filter(isHidden),
    damagedBlocks: [...(index.damagedBlocks ?? []).filter((one) => !isHidden(one)), ...doubtful],
  };
}
