import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

export interface HistogramFixture {
  /** What Prometheus was sent: `Histogram` messages with their timestamps. */
  readonly messages: readonly Uint8Array[];
  /** What its head made of them. */
  readonly chunks: readonly { readonly encoding: number; readonly bytes: Uint8Array }[];
}

/** See test/kernel/testdata/README.md. */
export function histogramFixtures(): HistogramFixture[] {
  const file = readFileSync(
    new URL("../kernel/testdata/histogram-chunks.json.gz", import.meta.url),
  );
  const all = JSON.parse(gunzipSync(file).toString()) as { messages: string[]; chunks: string[] }[];
  const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "base64"));
  return all.map(({ messages, chunks }) => ({
    messages: messages.map(bytesOf),
    chunks: chunks.map(bytesOf).map((chunk) => ({ encoding: chunk[0]!, bytes: chunk.slice(1) })),
  }));
}

/** Chunks of encodings 5 and 6. `plain` has the same samples in encoding 2 or 3. */
export function histogramStFixtures() {
  const path = `${import.meta.dirname}/../kernel/testdata/histogram-st-chunks.json`;
  const entries: { name: string; encoding: number; count: number; chunk: string; plain: string }[] =
    JSON.parse(readFileSync(path, "utf8"));
  return entries.map(({ chunk, plain, ...rest }) => ({
    ...rest,
    bytes: Uint8Array.fromBase64(chunk),
    plain: Uint8Array.fromBase64(plain),
  }));
}
