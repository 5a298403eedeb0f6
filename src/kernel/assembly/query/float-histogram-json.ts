/** A histogram record as the query API prints it: `{"count":"3","sum":"1.5","buckets":[[0,"0.5","1","3"]]}`. */
import { bucketsOf, makeRoom, recordIn } from "./float-histogram";
import { listBuckets, LISTED_BYTES, listedBuckets } from "./float-histogram-buckets";
import { NUMBER_BYTES_MAX, writeNumber } from "./number-text";
import { COUNT, SUM } from "../../layout/float-histogram";

const RECORD = memory.data(8, 8);
const TEXT = memory.data(8, 8);

/** For the host to copy one record to. */
export function recordArea(size: usize): usize {
  return makeRoom(RECORD, size);
}

export function histogramText(): usize {
  return recordIn(TEXT);
}

function writeText(text: string, at: usize): usize {
  for (let i = 0; i < text.length; i++) store<u8>(at++, text.charCodeAt(i));
  return at;
}

/** Gives the length of the text. */
export function writeHistogram(h: usize): usize {
  const text = makeRoom(TEXT, <usize>(bucketsOf(h) + 3) * (3 * NUMBER_BYTES_MAX + 16));
  let at = writeNumber(load<f64>(h, COUNT), writeText('{"count":"', text));
  at = writeNumber(load<f64>(h, SUM), writeText('","sum":"', at));
  const end = listBuckets(h, false);
  let hasBuckets = false;
  for (let bucket = listedBuckets(); bucket < end; bucket += LISTED_BYTES) {
    const count = load<f64>(bucket, 16);
    if (count == 0) continue;
    at = writeText(hasBuckets ? '"],[' : '","buckets":[[', at);
    hasBuckets = true;
    store<u8>(at++, 0x30 + <u32>load<f64>(bucket, 24));
    at = writeNumber(load<f64>(bucket), writeText(',"', at));
    at = writeNumber(load<f64>(bucket, 8), writeText('","', at));
    at = writeNumber(count, writeText('","', at));
  }
  return writeText(hasBuckets ? '"]]}' : '"}', at) - text;
}
