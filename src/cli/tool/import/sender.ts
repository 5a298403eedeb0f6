/** Sends the series of one block or WAL. It builds the next block while the server takes the last. */
import { pushAll } from "../../../base/arrays.ts";
import { DaySplitter, type SplitterOptions } from "./day-splitter.ts";
import type { ExternalLabels } from "./external-labels.ts";
import { type PartBlock, PartBlocks } from "./part-block.ts";
import type { Probe } from "./probes.ts";
import { emptyTally, type Tally } from "./resume-file.ts";
import type { Scratch } from "./spill.ts";
import type { UploadClient } from "./upload-client.ts";

export interface Sent {
  readonly tally: Tally;
  /** Of the last block that the server stored. */
  readonly lastUlid: string | undefined;
  /** Of the blocks that the server stored. */
  readonly probes: readonly Probe[];
}

export class Sender {
  readonly #options: SplitterOptions;
  readonly #scratch: Scratch;
  readonly #client: UploadClient;
  readonly #blocks: PartBlocks;

  constructor(options: SplitterOptions, scratch: Scratch, client: UploadClient) {
    this.#options = options;
    this.#scratch = scratch;
    this.#client = client;
    this.#blocks = new PartBlocks(scratch);
  }

  async send(
    labels: ExternalLabels,
    addSeries: (splitter: DaySplitter) => Promise<void>,
  ): Promise<Sent> {
    const sent: { tally: Tally; lastUlid: string | undefined; probes: Probe[] } = {
      tally: emptyTally(),
      lastUlid: undefined,
      probes: [],
    };
    let upload: Promise<void> = Promise.resolve();
    const splitter = new DaySplitter(this.#options, this.#scratch, async (part) => {
      const block = await this.#blocks.build(part, labels);
      await upload;
      upload = this.#upload(block, sent.tally).then((isStored) => {
        if (!isStored) return;
        sent.lastUlid = block.meta.ulid;
        pushAll(sent.probes, block.probes);
      });
      // The next await of it reports a failure.
      upload.catch(() => undefined);
    });
    try {
      await addSeries(splitter);
      await splitter.finish();
    } finally {
      await splitter.close();
      await upload;
    }
    sent.tally.misdated = splitter.misdated;
    return sent;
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
