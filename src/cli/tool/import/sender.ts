/** Sends the series of one block or WAL. It builds the next block while the server takes the last. */
import { pushAll } from "../../../base/arrays.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { harmless } from "../table.ts";
import { DaySplitter, type SplitterOptions } from "./day-splitter.ts";
import type { Uploads } from "./dry-uploads.ts";
import type { ExternalLabels } from "./external-labels.ts";
import { countConflicts, type Finding, SplitSeries } from "./merged-series.ts";
import type { OverlappingBlocks } from "./overlapping-blocks.ts";
import { type PartBlock, PartBlocks } from "./part-block.ts";
import type { Probe } from "./probes.ts";
import { emptyTally, type Tally } from "./resume-file.ts";
import type { Scratch } from "./spill.ts";
import type { Comparison, StoredValues } from "./stored-values.ts";

export interface Sent {
  readonly tally: Tally;
  /** Of the last block that the server stored. */
  readonly lastUlid: string | undefined;
  /** Of the blocks that the server stored. */
  readonly probes: readonly Probe[];
  /** For `Verdict.lose`. */
  readonly losses: readonly string[];
}

export class Sender {
  readonly #options: SplitterOptions;
  readonly #scratch: Scratch;
  readonly #client: Uploads;
  readonly #blocks: PartBlocks;
  readonly #stored: StoredValues;
  readonly #codec = new SampleCodec();

  constructor(options: SplitterOptions, scratch: Scratch, client: Uploads, stored: StoredValues) {
    this.#stored = stored;
    this.#options = options;
    this.#scratch = scratch;
    this.#client = client;
    this.#blocks = new PartBlocks(scratch);
  }

  /** `others`: compares the series with those of other blocks. */
  async send(
    labels: ExternalLabels,
    addSeries: (splitter: DaySplitter) => Promise<void>,
    others?: OverlappingBlocks,
  ): Promise<Sent> {
    const sent: { tally: Tally; lastUlid: string | undefined; probes: Probe[] } = {
      tally: emptyTally(),
      lastUlid: undefined,
      probes: [],
    };
    let upload: Promise<void> = Promise.resolve();
    const conflicts: Finding = { count: 0 };
    const compared: Comparison = { differing: { count: 0 }, uncompared: { count: 0 } };
    const split = new SplitSeries(labels, this.#scratch);
    const options = { ...this.#options, onSeries: split.add.bind(split) };
    const splitter = new DaySplitter(options, this.#scratch, async (part) => {
      await split.endPart();
      const block = await this.#blocks.build(part, labels, async (set, merged) => {
        if (merged !== set) countConflicts(set, this.#codec, conflicts);
        await this.#stored.compare(merged, compared);
        await others?.add(merged);
      });
      await upload;
      upload = this.#upload(block, sent.tally).then((isStored) => {
        if (!isStored) return;
        sent.lastUlid = block.meta.ulid;
        pushAll(sent.probes, block.probes);
      });
      // The next await of it reports a failure.
      upload.catch(() => undefined);
    });
    let overlapping: Finding;
    try {
      await addSeries(splitter);
      await splitter.finish();
      overlapping = await split.overlapping();
    } finally {
      await split.close();
      await splitter.close();
      await upload;
    }
    sent.tally.misdated = splitter.misdated;
    sent.tally.conflicting = conflicts.count;
    return { ...sent, losses: lossesOf(conflicts, overlapping, compared) };
  }

  async #upload(block: PartBlock, tally: Tally): Promise<boolean> {
    const { numSeries, numSamples } = block.meta.stats;
    const outcome = await this.#client.upload(block);
    tally.duplicate += block.duplicates;
    if (outcome.kind === "expired") {
      tally.expired += numSamples;
      return false;
    }
    tally[outcome.kind]++;
    if (outcome.counts === undefined) tally.uncounted++;
    tally.sentSeries += numSeries;
    tally.storedSeries += outcome.counts?.series ?? numSeries;
    tally.storedSamples += outcome.counts?.samples ?? numSamples;
    return true;
  }
}

function lossesOf(
  conflicts: Finding,
  overlapping: Finding,
  { differing, uncompared }: Comparison,
): string[] {
  const cause =
    "Two series of the source get the same labels if only one has an external label itself. To keep both, import with another name or value for that label.";
  const losses: string[] = [];
  if (conflicts.count > 0) {
    losses.push(
      `Left out ${conflicts.count} samples that have the series and time of another, but a different value, as in ${harmless(conflicts.example ?? "")}.\n${cause}`,
    );
  }
  if (overlapping.count > 0) {
    losses.push(
      `${overlapping.count} series, such as one of ${harmless(overlapping.example ?? "")}, overlap another with the same labels. Where both have a sample at one time, queries return only one.\n${cause}`,
    );
  }
  if (differing.count > 0) {
    losses.push(
      `${differing.count} samples differ from those that the tenant has for their series and time, and queries return only one value: ${harmless(differing.example ?? "")}.\nTo replace samples, delete them first. To keep both, import with an external label.`,
    );
  }
  if (uncompared.count > 0) {
    losses.push(
      `${uncompared.count} samples were not compared with those that the tenant may have for their series and time, because ${uncompared.example}.\nIf the two differ, queries return only one value. Keep the source, and import again once the cause is fixed.`,
    );
  }
  return losses;
}
