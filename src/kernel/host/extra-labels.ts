/** The host side of kernel/assembly/intake/extra-labels.ts. */
import { EXTRA_LABEL_HEAD_BYTES } from "../layout/intake-buffers.ts";

/** The names differ. An empty value removes the label. */
export type ExtraLabels = readonly (readonly [name: string, value: string])[];

interface ExtraLabelExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  extraLabelsInput(lengthBytes: number): number;
}

export function extraLabelBytes(labels: ExtraLabels = []): number {
  let bytes = 0;
  for (const [name, value] of labels)
    bytes += EXTRA_LABEL_HEAD_BYTES + Buffer.byteLength(name) + Buffer.byteLength(value);
  return bytes;
}

/** It may grow the memory. */
export function writeExtraLabels(kernel: ExtraLabelExports, labels: ExtraLabels | undefined): void {
  let at = kernel.extraLabelsInput(extraLabelBytes(labels)) >>> 0;
  if (labels === undefined) return;
  const memory = Buffer.from(kernel.memory.buffer);
  for (const [name, value] of labels) {
    const nameAt = at + EXTRA_LABEL_HEAD_BYTES;
    const nameBytes = memory.write(name, nameAt, 3 * name.length);
    const valueBytes = memory.write(value, nameAt + nameBytes, 3 * value.length);
    memory.writeUInt32LE(nameBytes, at);
    memory.writeUInt32LE(valueBytes, at + 4);
    at = nameAt + nameBytes + valueBytes;
  }
}
