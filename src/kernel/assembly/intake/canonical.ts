/**
 * The slow path of a series that the table does not know: decode its labels, check them, and write the
 * canonical label bytes (rpc/ingester.ts): for each label in byte order of its name
 *
 *     varint name length | name | varint value length | value
 *
 * Labels with an empty value do not exist. A series of an HA pair is written without its replica label (`setHaLabels`), so
 * that it is one series whichever of the pair sends it.
 *
 * While working, a label is a slot of 16 bytes in `labelSlots`:
 *
 *     0 name address u32 · 4 name length u32 · 8 value address u32 · 12 value length u32
 *
 * No memory is taken per series once the buffers have grown, and nothing becomes a string.
 */
import { addressOf, capacityOf, newBuffer, reserve, SLACK_BYTES } from "../base/guarded-buffer";
import { isHiddenLabel, isOtlpLabel, isStartsPart } from "../base/hidden-labels";
import { isUtf8 } from "../base/utf8";
import { extraBytes, setExtraLabels } from "./extra-labels";
import { isLegacyLabelName, isLegacyMetricName, prepareLegacyNames } from "./legacy-names";
import { addToOrigin, beginOrigin } from "./origins";
import { hasOtlpParts } from "./otlp-parts";
import { relabelled, relabels, relabelSeries } from "./relabel";
import {
  LABEL_DUPLICATE,
  LABEL_HIDDEN,
  LABEL_NAME_INVALID,
  LABEL_NAME_TOO_LONG,
  LABEL_VALUE_INVALID,
  LABEL_VALUE_TOO_LONG,
  MALFORMED,
  METRIC_NAME_INVALID,
  METRIC_NAME_MISSING,
  RELABEL_DROPPED,
  RELABEL_UNCHANGED,
  SERIES_DROPPED,
  SERIES_VALID,
  TOO_MANY_INFO_LABELS,
  TOO_MANY_LABELS,
} from "../../layout/intake-codes";
import { LABEL_SLOT_BYTES } from "../../layout/intake-buffers";

/** Labels of one series, whatever the tenant's limit says: bounds the work of sorting. */
const LABELS_HARD_MAX: u32 = 65535;

export let labelSlots: usize = 0;
export let canonical: usize = 0;
/** Length of the canonical bytes in `canonical`, which start at its address. */
export let canonicalLength: u32 = 0;
/** Labels counted (without empty values), and the slot to blame for a code that concerns one label. */
export let labelCount: u32 = 0;
export let blamedSlot: usize = 0;

/** Names of the labels that say which pair of senders a series comes from, and which of the pair. */
let clusterLabel: usize = 0;
let clusterLabelLength: u32 = 0;
let replicaLabel: usize = 0;
let replicaLabelLength: u32 = 0;

/** Their values in the series just checked. The lengths are 0 unless it has both: it then lost its replica label. */
export let haCluster: usize = 0;
export let haClusterLength: u32 = 0;
export let haReplica: usize = 0;
export let haReplicaLength: u32 = 0;

/** The slot of the `__otlp__` label that was taken out of the series just checked. Its name length is 0 if there was none. */
const otlpSlot = memory.data(16, 16);

/** These are the bytes of "__replica__", by which reads deduplicate without any setting. The zeros are slack for `writeBytes`. */
const READ_REPLICA = memory.data<u8>([95, 95, 114, 101, 112, 108, 105, 99, 97, 95, 95, 0, 0, 0, 0, 0]);
const READ_REPLICA_LENGTH: u32 = 11;

export function prepareCanonical(): void {
  labelSlots = newBuffer();
  canonical = newBuffer();
  prepareLegacyNames();
}

/** Value of the varint that `readVarint` read. */
export let varint: u64 = 0;

/** Address after the varint at `p`, or 0 when it is cut off or longer than ten bytes. */
export function readVarint(p: usize, end: usize): usize {
  let value: u64 = 0;
  for (let shift: u64 = 0; shift < 70; shift += 7) {
    if (p >= end) return 0;
    const byte = load<u8>(p++);
    value |= <u64>(byte & 127) << shift;
    if (byte < 128) {
      varint = value;
      return p;
    }
  }
  return 0;
}

/** The same for tags and lengths, which have five bytes at most: protobufjs, on the cold paths, refuses longer ones too. */
export function readVarint32(p: usize, end: usize): usize {
  const after = readVarint(p, end);
  return after == 0 || after - p > 5 ? 0 : after;
}

/** Address after a field of no interest whose tag has been read, or 0. Groups are refused. */
export function skipField(tag: u64, p: usize, end: usize): usize {
  if (tag > 0xffffffff || tag >> 3 == 0) return 0;
  const wireType = <u32>tag & 7;
  if (wireType == 0) return readVarint(p, end);
  if (wireType == 1) return end - p < 8 ? 0 : p + 8;
  if (wireType == 5) return end - p < 4 ? 0 : p + 4;
  if (wireType != 2) return 0;
  p = readVarint32(p, end);
  if (p == 0 || varint > <u64>(end - p)) return 0;
  return p + <usize>varint;
}

/** Reads Label{name = 1, value = 2} in [p, end) into the slot. */
function decodeLabel(p: usize, end: usize, slot: usize): i32 {
  store<u64>(slot, 0);
  store<u64>(slot, 0, 8);
  while (p < end) {
    let tag: u64 = load<u8>(p);
    if (tag < 128) p++;
    else {
      p = readVarint32(p, end);
      if (p == 0) return MALFORMED;
      tag = varint;
    }
    if (tag >> 3 != 1 && tag >> 3 != 2) {
      p = skipField(tag, p, end);
      if (p == 0) return MALFORMED;
      continue;
    }
    if ((tag & 7) != 2 || p >= end) return MALFORMED;
    let length: u64 = load<u8>(p);
    if (length < 128) p++;
    else {
      p = readVarint32(p, end);
      if (p == 0) return MALFORMED;
      length = varint;
    }
    if (length > <u64>(end - p)) return MALFORMED;
    const target = slot + (tag == 10 ? 0 : 8);
    store<u32>(target, <u32>p);
    store<u32>(target, <u32>length, 4);
    p += <usize>length;
  }
  return 0;
}

/**
 * Decodes the run of label fields [p, end) (each with its tag 10) into slots, without those of empty value.
 * Sets labelCount. Counting goes on past the hard limit, storing does not.
 */
function decodeLabels(p: usize, end: usize): i32 {
  labelCount = 0;
  let slots = reserve(labelSlots, 0, 64 * 16);
  let slotsMax = capacityOf(labelSlots) / LABEL_SLOT_BYTES;
  while (p < end) {
    p = readVarint(p, end);
    if (p == 0) return MALFORMED;
    p = readVarint(p, end);
    if (p == 0 || varint > <u64>(end - p)) return MALFORMED;
    const labelEnd = p + <usize>varint;
    const stored = min<u32>(labelCount, LABELS_HARD_MAX);
    if (stored >= slotsMax) {
      slots = reserve(labelSlots, stored << 4, stored << 5);
      slotsMax = capacityOf(labelSlots) / LABEL_SLOT_BYTES;
    }
    const slot = slots + <usize>stored * LABEL_SLOT_BYTES;
    const code = decodeLabel(p, labelEnd, slot);
    if (code < 0) return code;
    if (load<u32>(slot, 12) != 0) labelCount++;
    p = labelEnd;
  }
  return 0;
}

/** Less than, equal to or greater than 0, as byte strings compare. May read 8 bytes from the start of each. */
function compareBytes(a: usize, aLength: u32, b: usize, bLength: u32): i32 {
  const common = min<u32>(aLength, bLength);
  let i: u32 = 0;
  while (i + 8 <= common) {
    const x = load<u64>(a + i);
    const y = load<u64>(b + i);
    if (x != y) return bswap<u64>(x) < bswap<u64>(y) ? -1 : 1;
    i += 8;
  }
  while (i < common) {
    const x = <i32>load<u8>(a + i);
    const y = <i32>load<u8>(b + i);
    if (x != y) return x - y;
    i++;
  }
  return <i32>aLength - <i32>bLength;
}

// @ts-ignore: decorator
@inline
function compareSlots(a: usize, b: usize): i32 {
  return compareBytes(load<u32>(a), load<u32>(a, 4), load<u32>(b), load<u32>(b, 4));
}

function isSorted(slots: usize, count: u32): bool {
  for (let i: u32 = 1; i < count; i++) {
    const at = slots + <usize>i * LABEL_SLOT_BYTES;
    if (compareSlots(at - 16, at) > 0) return false;
  }
  return true;
}

/** Shell sort (gaps by 3h + 1): in place, and n^1.5 at worst, so a hostile series cannot make it quadratic. */
function sortSlots(slots: usize, count: u32): void {
  let gap: u32 = 1;
  while (gap < count / 3) gap = gap * 3 + 1;
  for (; gap > 0; gap /= 3) {
    const gapBytes = (<usize>gap) << 4;
    for (let i = gap; i < count; i++) {
      const from = slots + <usize>i * LABEL_SLOT_BYTES;
      const moved = v128.load(from);
      let at = from;
      // The moved slot is kept past the end (there is room for one more) so that both sides have an address.
      const held = slots + <usize>count * LABEL_SLOT_BYTES;
      v128.store(held, moved);
      while (at >= slots + gapBytes && compareSlots(at - gapBytes, held) > 0) {
        v128.store(at, v128.load(at - gapBytes));
        at -= gapBytes;
      }
      v128.store(at, moved);
    }
  }
}

// @ts-ignore: decorator
@inline
function isMetricLabel(slot: usize): bool {
  if (load<u32>(slot, 4) != 8) return false;
  // "__name__", little-endian.
  return load<u64>(load<u32>(slot)) == 0x5f5f656d616e5f5f;
}

/** The value ends in "_info": such series may have more labels. */
function isInfoMetric(slot: usize): bool {
  const length = load<u32>(slot, 12);
  if (length < 5) return false;
  const tail = <usize>load<u32>(slot, 8) + length - 5;
  return load<u8>(tail) == 0x5f && load<u32>(tail, 1) == 0x6f666e69;
}

/** For the series of one request; a `clusterLength` of 0 turns HA off. The names must stay where they are meanwhile. */
export function setHaLabels(
  cluster: usize,
  clusterLength: u32,
  replica: usize,
  replicaLength: u32,
): void {
  clusterLabel = cluster;
  clusterLabelLength = clusterLength;
  replicaLabel = replica;
  replicaLabelLength = replicaLength;
  haClusterLength = 0;
  haReplicaLength = 0;
}

// @ts-ignore: decorator
@inline
function isNamed(slot: usize, name: usize, length: u32): bool {
  return load<u32>(slot, 4) == length && compareBytes(load<u32>(slot), length, name, length) == 0;
}

/** Takes the replica label out of a series that has it and a cluster label. The slots are not sorted yet. */
function takeHaLabels(slots: usize, keepsReplica: bool): i32 {
  haClusterLength = 0;
  haReplicaLength = 0;
  if (keepsReplica || clusterLabelLength == 0 || labelCount > LABELS_HARD_MAX) return SERIES_VALID;
  let cluster: usize = 0;
  let replica: usize = 0;
  for (let i: u32 = 0; i < labelCount; i++) {
    const slot = slots + <usize>i * LABEL_SLOT_BYTES;
    if (isNamed(slot, replicaLabel, replicaLabelLength)) {
      blamedSlot = slot;
      if (replica != 0) return LABEL_DUPLICATE;
      replica = slot;
    } else if (isNamed(slot, clusterLabel, clusterLabelLength)) cluster = slot;
  }
  if (cluster == 0 || replica == 0) return SERIES_VALID;
  if (!isUtf8(load<u32>(replica, 8), load<u32>(replica, 12))) return LABEL_VALUE_INVALID;
  haCluster = load<u32>(cluster, 8);
  haClusterLength = load<u32>(cluster, 12);
  haReplica = load<u32>(replica, 8);
  haReplicaLength = load<u32>(replica, 12);
  labelCount--;
  // The others move up, so that labels that came sorted need no sorting.
  const last = slots + <usize>labelCount * LABEL_SLOT_BYTES;
  for (let slot = replica; slot < last; slot += 16) v128.store(slot, v128.load(slot + 16));
  return SERIES_VALID;
}

/** Relabelling and limits must not see the label that the translation of OTLP has added. A second one stays, and is refused. */
function takeOtlpPart(): void {
  store<u32>(otlpSlot, 0, 4);
  if (!hasOtlpParts || labelCount > LABELS_HARD_MAX) return;
  const end = addressOf(labelSlots) + <usize>labelCount * LABEL_SLOT_BYTES;
  for (let slot = addressOf(labelSlots); slot < end; slot += LABEL_SLOT_BYTES) {
    if (!isOtlpLabel(load<u32>(slot), load<u32>(slot, 4))) continue;
    v128.store(otlpSlot, v128.load(slot));
    memory.copy(slot, slot + LABEL_SLOT_BYTES, end - slot - LABEL_SLOT_BYTES);
    labelCount--;
    return;
  }
}

/**
 * Only their starts and values tell which OTLP points both replicas have sent, so each replica stores its own and the reader decides.
 * The label returns after relabelling, which would otherwise merge the two. Returns the bytes that it adds.
 */
function restoreReplica(): u32 {
  const slot = reserve(labelSlots, labelCount * LABEL_SLOT_BYTES, (labelCount + 2) * LABEL_SLOT_BYTES) + <usize>labelCount * LABEL_SLOT_BYTES;
  store<u32>(slot, <u32>READ_REPLICA);
  store<u32>(slot, READ_REPLICA_LENGTH, 4);
  store<u32>(slot, <u32>haReplica, 8);
  store<u32>(slot, haReplicaLength, 12);
  labelCount++;
  const bytes = haReplicaLength + 32;
  haClusterLength = 0;
  haReplicaLength = 0;
  return bytes;
}

/** Tells whether the label fields are those of a "-starts" series. */
export function areStarts(at: usize, length: u32): bool {
  if (decodeLabels(at, at + length) < 0) return false;
  takeOtlpPart();
  return load<u32>(otlpSlot, 4) != 0 && isStartsPart(load<u32>(otlpSlot, 8), load<u32>(otlpSlot, 12));
}

/** Adds the `__otlp__` label to the canonical bytes of a valid series. Returns false if it has none. */
export function restoreOtlpPart(): bool {
  if (load<u32>(otlpSlot, 4) == 0) return false;
  const slots = reserve(labelSlots, labelCount * LABEL_SLOT_BYTES, (labelCount + 2) * LABEL_SLOT_BYTES);
  v128.store(slots + <usize>labelCount * LABEL_SLOT_BYTES, v128.load(otlpSlot));
  labelCount++;
  sortSlots(slots, labelCount);
  writeCanonical(slots, canonicalLength + load<u32>(otlpSlot, 12) + 16);
  return true;
}

function checkSeries(
  slots: usize,
  utf8Names: bool,
  labelsMax: u32,
  infoLabelsMax: u32,
): i32 {
  const stored = min<u32>(labelCount, LABELS_HARD_MAX);
  let metric: usize = 0;
  for (let i: u32 = 0; i < stored; i++) {
    const slot = slots + <usize>i * LABEL_SLOT_BYTES;
    if (isMetricLabel(slot)) {
      metric = slot;
      break;
    }
  }
  if (metric == 0) return METRIC_NAME_MISSING;
  blamedSlot = metric;
  const value = <usize>load<u32>(metric, 8);
  const valueLength = load<u32>(metric, 12);
  const valid = utf8Names
    ? isUtf8(value, valueLength)
    : isLegacyMetricName(value, valueLength);
  if (!valid) return METRIC_NAME_INVALID;
  if (labelCount > min<u32>(labelsMax, LABELS_HARD_MAX)) {
    if (!isInfoMetric(metric)) return TOO_MANY_LABELS;
    if (labelCount > min<u32>(max<u32>(labelsMax, infoLabelsMax), LABELS_HARD_MAX)) {
      return TOO_MANY_INFO_LABELS;
    }
  }
  return SERIES_VALID;
}

function checkLabels(slots: usize, utf8Names: bool, nameMax: u32, valueMax: u32): i32 {
  for (let i: u32 = 0; i < labelCount; i++) {
    const slot = slots + <usize>i * LABEL_SLOT_BYTES;
    blamedSlot = slot;
    const name = <usize>load<u32>(slot);
    const nameLength = load<u32>(slot, 4);
    const value = <usize>load<u32>(slot, 8);
    const valueLength = load<u32>(slot, 12);
    const valid = utf8Names
      ? nameLength > 0 && isUtf8(name, nameLength)
      : isLegacyLabelName(name, nameLength);
    if (!valid) return LABEL_NAME_INVALID;
    if (isHiddenLabel(name, nameLength)) return LABEL_HIDDEN;
    if (nameLength > nameMax) return LABEL_NAME_TOO_LONG;
    if (!isUtf8(value, valueLength)) return LABEL_VALUE_INVALID;
    if (valueLength > valueMax) return LABEL_VALUE_TOO_LONG;
    if (i > 0 && compareSlots(slot - 16, slot) == 0) return LABEL_DUPLICATE;
  }
  return SERIES_VALID;
}

export function writeVarint(p: usize, value: u32): usize {
  while (value >= 128) {
    store<u8>(p++, <u8>(value | 128));
    value >>= 7;
  }
  store<u8>(p, <u8>value);
  return p + 1;
}

/** Copies in steps of 16: runs over into the slack of both buffers. */
// @ts-ignore: decorator
@inline
export function writeBytes(p: usize, from: usize, length: u32): usize {
  const end = p + length;
  while (p < end) {
    v128.store(p, v128.load(from));
    p += 16;
    from += 16;
  }
  return end;
}

function writeCanonical(slots: usize, rawLength: u32): void {
  // Never longer than the raw bytes: those have the same strings, and tags on top of the lengths.
  const start = reserve(canonical, 0, rawLength);
  let p = start;
  for (let i: u32 = 0; i < labelCount; i++) {
    const slot = slots + <usize>i * LABEL_SLOT_BYTES;
    const nameLength = load<u32>(slot, 4);
    const valueLength = load<u32>(slot, 12);
    p = writeVarint(p, nameLength);
    p = writeBytes(p, load<u32>(slot), nameLength);
    p = writeVarint(p, valueLength);
    p = writeBytes(p, load<u32>(slot, 8), valueLength);
  }
  canonicalLength = <u32>(p - start);
}

/**
 * Checks the label fields in [at, at + length) and writes their canonical form. 0, a code above, or MALFORMED.
 * The input must be followed by slack.
 */
export function canonicalise(
  at: usize,
  length: u32,
  utf8Names: bool,
  labelsMax: u32,
  infoLabelsMax: u32,
  nameMax: u32,
  valueMax: u32,
  keepsReplica: bool,
): i32 {
  blamedSlot = 0;
  let code = decodeLabels(at, at + length);
  if (code < 0) return code;
  takeOtlpPart();
  beginOrigin();
  if (extraBytes != 0 && labelCount <= LABELS_HARD_MAX) {
    labelCount = setExtraLabels(labelSlots, labelCount);
    length += extraBytes;
  }
  code = takeHaLabels(addressOf(labelSlots), keepsReplica);
  if (code != SERIES_VALID) return code;
  if (relabels && labelCount != 0 && labelCount <= LABELS_HARD_MAX) {
    for (let i: u32 = 0; i < labelCount; i++) addToOrigin(addressOf(labelSlots) + i * LABEL_SLOT_BYTES);
    const answer = relabelSeries(addressOf(labelSlots), labelCount);
    if (answer == RELABEL_DROPPED) return SERIES_DROPPED;
    if (answer != RELABEL_UNCHANGED) {
      length = answer;
      decodeLabels(addressOf(relabelled), addressOf(relabelled) + length);
    }
  }
  code = checkSeries(addressOf(labelSlots), utf8Names, labelsMax, infoLabelsMax);
  if (code != SERIES_VALID) return code;
  if (haClusterLength != 0 && load<u32>(otlpSlot, 4) != 0) length += restoreReplica();
  const slots = addressOf(labelSlots);
  if (!isSorted(slots, labelCount)) sortSlots(slots, labelCount);
  code = checkLabels(slots, utf8Names, nameMax, valueMax);
  if (code != SERIES_VALID) return code;
  writeCanonical(slots, length);
  return SERIES_VALID;
}
