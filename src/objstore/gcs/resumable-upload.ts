/** The chunks of an upload session: https://cloud.google.com/storage/docs/performing-resumable-uploads */
import { createHash } from "node:crypto";
import type { ByteSource } from "../../base/byte-source.ts";
import { PART_BYTES, type Send, type Signal } from "../cloud/service.ts";

/** One PUT to the session. Resolves with the number of bytes that the server has, or "done". */
type Put = (headers: Record<string, string>, body?: Uint8Array) => Promise<number | "done">;

/** The object appears with the last chunk, if its MD5 is right. An abandoned session expires after a week. */
export async function uploadResumably(
  source: ByteSource,
  send: Send,
  signal: Signal,
  put: Put,
): Promise<void> {
  const { sizeBytes } = source;
  const hash = createHash("md5");
  let hashedBytes = 0;
  for (let stored: number | "done" = 0; stored !== "done";) {
    const start: number = stored;
    const end = Math.min(start + PART_BYTES, sizeBytes);
    const body = await source.read(start, end - start, signal);
    // The server may have kept only a part of the chunk before.
    hash.update(body.subarray(hashedBytes - start));
    hashedBytes = end;
    const headers = {
      "content-range": `bytes ${start}-${end - 1}/${sizeBytes}`,
      ...(end === sizeBytes && { "x-goog-hash": `md5=${hash.copy().digest("base64")}` }),
    };
    stored = await send(async (attempt) => {
      const known = attempt === 1 ? start : await put({ "content-range": `bytes */${sizeBytes}` });
      const now = known === start ? await put(headers, body) : known;
      const isProgress =
        now === "done" ? end === sizeBytes : now > start && now <= end && now < sizeBytes;
      if (!isProgress) throw new Error(`the upload is at ${now} after bytes ${start} to ${end}`);
      return now;
    });
  }
}
