/** Writes the labels of a server's series as a day splitter takes them, without those that pushed series would lack. */
import type { ByteWriter } from "../../../../base/byte-writer.ts";
import { type Label, labelValue } from "../../../../model/labels.ts";
import { harmless } from "../../table.ts";
import type { PairLabels } from "../tenant-limits.ts";
import { Refusal } from "../upload-client.ts";

interface LabelOptions {
  readonly removedLabels: ReadonlySet<string>;
  readonly allowsOverlap: boolean;
}

export class SeriesLabels {
  readonly #options: LabelOptions;
  readonly #pair: PairLabels | undefined;
  /** By cluster. */
  readonly replicas = new Map<string, string>();
  /** By the name of a removed label. */
  readonly #values = new Map<string, string>();

  /** `pair`: if distributors remove the tenant's replica label. */
  constructor(options: LabelOptions, pair: PairLabels | undefined) {
    this.#options = options;
    this.#pair = pair;
  }

  /** Throws a Refusal if removing a label could mix two replicas. */
  kept(labels: readonly Label[]): Label[] {
    const cluster = this.#pair === undefined ? "" : labelValue(labels, this.#pair.cluster);
    return labels.filter(({ name, value }) => {
      if (value === "") return false;
      const isReplica = cluster !== "" && name === this.#pair?.replica;
      if (!isReplica && !this.#options.removedLabels.has(name)) return true;
      const first = isReplica
        ? this.replicas.getOrInsert(cluster, value)
        : this.#values.getOrInsert(name, value);
      if (first === value || this.#options.allowsOverlap) return false;
      const [one, other] = [JSON.stringify(first), JSON.stringify(value)];
      throw new Refusal(
        harmless(
          `The label ${name} is removed, and the source has it with both ${one} and ${other}. The scrapes of an HA pair would be counted twice. Leave one out with --match='{${name}!=${other}}', or pass --allow-overlap.`,
        ),
      );
    });
  }
}

export function writeLabels(labels: readonly Label[], output: ByteWriter): void {
  output.uvarint(labels.length);
  for (const { name, value } of labels) {
    writeText(name, output);
    writeText(value, output);
  }
}

function writeText(text: string, output: ByteWriter): void {
  const begin = output.length;
  output.uvarint(text.length);
  // Most texts are ASCII, for which a buffer each would cost more than the copy.
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 128) {
      output.length = begin;
      output.append(Buffer.from(text));
      output.insertLength(begin);
      return;
    }
    output.byte(code);
  }
}
