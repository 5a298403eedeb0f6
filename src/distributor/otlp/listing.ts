/** Collects the series of a request whose stored samples have to be looked up. */
import type { ListedSeries } from "./series.ts";

/** It stands for the series that `ResourceExport` counts, or for those of some resources. */
export type Listing = "counted" | ResourceListing;

/** It also has each resource's `target_info`, and deltas without their hidden label. */
export interface ResourceListing {
  readonly resources: ReadonlySet<number>;
  /** A few series stand for each resource, since a list of all takes more memory than the push. */
  readonly witnessesOnly: boolean;
}

export type List = (listing: Listing) => Promise<readonly ListedSeries[]>;

/** A listed series takes this much heap, without its labels. */
const LISTED_BYTES = 256;
const WITNESSES = 4;
const KINDS = ["total", "gauge", "delta"];
/** This is the name `le`, as it is encoded. */
const BUCKET_LABEL = "\x0a\x02le\x12";

export class ListedSeriesSet {
  readonly series: ListedSeries[] = [];
  readonly #listing: Listing | undefined;
  /** These are the places in `series` of the latest resource's witnesses. */
  #witnesses: number[] = [];

  constructor(listing: Listing | undefined) {
    this.#listing = listing;
  }

  /** The labels may be a view. It returns by how many bytes the list has grown. */
  add(viewed: ListedSeries): number {
    const [listing, all] = [this.#listing, this.series];
    const isOfResources = typeof listing === "object";
    if (isOfResources && !listing.resources.has(viewed.resource)) return 0;
    const one = { ...viewed, labels: Buffer.from(viewed.labels) };
    if (isOfResources && listing.witnessesOnly && one.point >= 0) {
      if (all.at(-1)?.resource !== one.resource) this.#witnesses = [];
      if (this.#witnesses.length === WITNESSES) return this.#replaceWorst(one);
      this.#witnesses.push(all.length);
    }
    all.push(one);
    return LISTED_BYTES + one.labels.length;
  }

  #replaceWorst(one: ListedSeries): number {
    const all = this.series;
    const at = this.#witnesses.reduce((a, b) => (compareWitnesses(all[a]!, all[b]!) > 0 ? a : b));
    const worst = all[at]!;
    if (compareWitnesses(one, worst) >= 0) return 0;
    all[at] = one;
    return one.labels.length - worst.labels.length;
  }
}

function compareWitnesses(a: ListedSeries, b: ListedSeries): number {
  return rankOf(a) - rankOf(b) || a.startMs - b.startMs;
}

/** Totals tell the most, and buckets cost the most to read. */
function rankOf({ kind, labels }: ListedSeries): number {
  const bytes = Buffer.from(labels.buffer, labels.byteOffset, labels.length);
  return 2 * KINDS.indexOf(kind) + Number(bytes.includes(BUCKET_LABEL));
}
