/** The series in which a ruler records how far it has sent alerts (docs/formats/ruler.md). */
import { METRIC_NAME } from "./labels.ts";

export const SENT_MARK = "MUNINN_ALERTS_SENT";
export const SENT_MARK_LABEL = "rule";
export const SENT_MARK_ID_LENGTH = 25;

/** Of its canonical labels, up to the id. */
const PREFIX = Buffer.concat([
  ...[METRIC_NAME, SENT_MARK, SENT_MARK_LABEL].flatMap((text) => [
    Buffer.of(text.length),
    Buffer.from(text),
  ]),
  Buffer.of(SENT_MARK_ID_LENGTH),
]);
const SIZE_BYTES = PREFIX.length + SENT_MARK_ID_LENGTH;

/** Whether a push has only such series. `labelsOf` is called only if the size fits. */
export function areSentMarks(
  { seriesCount, labelBytes }: { readonly seriesCount: number; readonly labelBytes: number },
  labelsOf: () => Uint8Array | undefined,
): boolean {
  const bytes = labelBytes === seriesCount * SIZE_BYTES ? labelsOf() : undefined;
  if (bytes === undefined) return false;
  for (let at = 0; at < labelBytes; at += SIZE_BYTES) {
    if (!PREFIX.equals(bytes.subarray(at, at + PREFIX.length))) return false;
  }
  return true;
}
