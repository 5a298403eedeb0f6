/** The results cache compresses in Node's thread pool. Virtual time must stand still meanwhile, or no seed would replay. */
import { syncBuiltinESMExports } from "node:module";
import { setImmediate } from "node:timers/promises";
import zlib from "node:zlib";

let running = 0;

/** Until disposed, counts the zstd calls that are at work. */
export function watchThreadPool(): Disposable {
  const { zstdCompress, zstdDecompress } = zlib;
  const counted =
    (work: typeof zstdCompress) =>
    (input: Buffer, options: zlib.ZstdOptions, done: zlib.CompressCallback): void => {
      work(input, options, (error, result) => {
        done(error, result);
        running--;
      });
      running++;
    };
  Object.assign(zlib, {
    zstdCompress: counted(zstdCompress),
    zstdDecompress: counted(zstdDecompress),
  });
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]: () => {
      Object.assign(zlib, { zstdCompress, zstdDecompress });
      syncBuiltinESMExports();
    },
  };
}

/** Resolves when all promises have run as far as they can without a timer. */
export async function settled(): Promise<void> {
  // Node runs this only when no microtask is left.
  await new Promise((resolve) => process.nextTick(resolve));
  while (running > 0) await setImmediate();
}
