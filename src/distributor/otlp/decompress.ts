/** The compressions of OTLP bodies. Small bodies are decompressed at once, large ones after a pause and in the background. */
import { promisify } from "node:util";
import zlib from "node:zlib";
import xxhash, { type XXHashAPI } from "xxhash-wasm";
import { errorMessage, OpError } from "../../base/errors.ts";
import { decodeLz4 } from "../../wire/lz4.ts";

export interface Bounds {
  readonly bytesMax: number;
  /** More work than this needs a pause first. */
  readonly sliceBytes: number;
  readonly pause: () => Promise<void>;
}

export const SIZE_FLAG = "-distributor.max-otlp-request-size";

const DECODERS = { gzip: gunzip, zstd: unzstd, lz4: unlz4 } as const;

export type Compression = keyof typeof DECODERS | "identity";

/** Zstd and LZ4 encoders rarely state the size. */
const USUAL_RATIO = 10;

export function isCompression(name: string): name is Compression {
  return name === "identity" || Object.hasOwn(DECODERS, name);
}

/** Only a hint: gzip ends with the size of its content, but the sender may lie. */
export function expectedBytes(bytes: Buffer, compression: Compression): number {
  if (compression === "identity") return bytes.length;
  if (compression !== "gzip") return USUAL_RATIO * bytes.length;
  return bytes.length < 4 ? 0 : bytes.readUInt32LE(bytes.length - 4);
}

/** Undefined: more than `bytesMax`. Throws OpError "otlp-malformed". */
export async function decompress(
  bytes: Buffer,
  compression: Compression,
  bounds: Bounds,
): Promise<Buffer | undefined> {
  if (compression === "identity") return bytes;
  try {
    return await DECODERS[compression](bytes, bounds);
  } catch (error) {
    if (error instanceof OpError) throw error;
    if (isOverLimit(error)) return undefined;
    const message = `the body is not valid ${compression}: ${errorMessage(error)}`;
    throw new OpError("otlp-malformed", message);
  }
}

async function gunzip(bytes: Buffer, { bytesMax, sliceBytes, pause }: Bounds): Promise<Buffer> {
  const statedBytes = expectedBytes(bytes, "gzip");
  try {
    // The thread pool costs a small body more than the work itself.
    if (Math.max(bytes.length, statedBytes) <= sliceBytes) {
      const chunkSize = Math.max(statedBytes + 1, 4096);
      return zlib.gunzipSync(bytes, { maxOutputLength: Math.min(sliceBytes, bytesMax), chunkSize });
    }
  } catch (error) {
    if (!isOverLimit(error)) throw error;
  }
  await pause();
  return await promisify(zlib.gunzip)(bytes, { maxOutputLength: bytesMax, chunkSize: sliceBytes });
}

/** Node silently ignores what follows the last frame. */
async function unzstd(bytes: Buffer, bounds: Bounds): Promise<Buffer> {
  const { buffer, engine } = await zstdFrames(bytes, bounds);
  if (engine.bytesWritten < bytes.length) throw new Error("other bytes follow its last frame");
  return buffer;
}

/** What zlib returns with the option `info`. */
interface ZstdFrames {
  readonly buffer: Buffer;
  /** The input that was consumed. */
  readonly engine: { readonly bytesWritten: number };
}

async function zstdFrames(
  bytes: Buffer,
  { bytesMax, sliceBytes, pause }: Bounds,
): Promise<ZstdFrames> {
  try {
    if (bytes.length <= sliceBytes) {
      const options = { info: true, maxOutputLength: Math.min(sliceBytes, bytesMax) };
      return zlib.zstdDecompressSync(bytes, options) as unknown as ZstdFrames;
    }
  } catch (error) {
    if (!isOverLimit(error)) throw error;
  }
  await pause();
  const options = { info: true, maxOutputLength: bytesMax, chunkSize: sliceBytes };
  return (await promisify(zlib.zstdDecompress)(bytes, options)) as unknown as ZstdFrames;
}

let hashes: Promise<XXHashAPI> | undefined;

async function unlz4(bytes: Buffer, bounds: Bounds): Promise<Buffer | undefined> {
  const steps = decodeLz4(bytes, { ...bounds, hashes: await (hashes ??= xxhash()) });
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await bounds.pause();
  }
}

function isOverLimit(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE";
}
