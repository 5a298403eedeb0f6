/** Writes the labels of a server's series as a day splitter takes them, without those that pushed series would lack. */
import type { ByteWriter } from "../../../../base/byte-writer.ts";
import { type Label, labelValue } from "../../../../model/labels.ts";
import { harmless } from "../../table.ts";
import type { PairLabels } from "../tenant-limits.ts";
import { Refusal } from "../upload-client.ts";

export class SeriesLabels {
  readonly #removed: ReadonlySet<string>;
  readonly #pair: PairLabels | undefined;
  /** By cluster. */
  readonly replicas = new Map<string, string>();

  /** `pair`: if distributors remove the tenant's replica label. */
  constructor(removed: ReadonlySet<string>, pair: PairLabels | undefined) {
    this.#removed = removed;
    this.#pair = pair;
  }

  write(labels: readonly Label[], output: ByteWriter): void {
    const replica = this.#replicaLabel(labels);
    const kept = labels.filter(
      ({ name, value }) => value !== "" && name !== replica && !this.#removed.has(name),
    );
    output.uvarint(kept.length);
    for (const { name, value } of kept) {
      writeText(name, output);
      writeText(value, output);
    }
  }

  #replicaLabel(labels: readonly Label[]): string | undefined {
    if (this.#pair === undefined || this.#removed.has(this.#pair.replica)) return undefined;
    const name = this.#pair.replica;
    const [cluster, replica] = [labelValue(labels, this.#pair.cluster), labelValue(labels, name)];
    if (cluster === "" || replica === "") return undefined;
    const first = this.replicas.getOrInsert(cluster, replica);
    if (first === replica) return name;
    throw new Refusal(
      harmless(
        `The source has the replicas ${JSON.stringify(first)} and ${JSON.stringify(replica)} of the HA cluster ${JSON.stringify(cluster)}, whose scrapes would be counted twice. Leave one out: --match='{${name}!=${JSON.stringify(replica)}}'`,
      ),
    );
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
