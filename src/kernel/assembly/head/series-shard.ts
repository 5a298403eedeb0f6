/**
 * The shard of a series: src/storage/series-shard.ts says which it is. Most heads are never asked for one, so the hash is made with the first
 * question; after that it stands in the series' record.
 */
import { bufferAddress, bufferLength, newBuffer, putBytes, putU8, setBufferLength } from "../base/buffer";
import { nameRecord, PAIR_NAME, PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";
import * as S from "./series";
import { xxhash64 } from "../base/xxhash";
import { NAME_LENGTH } from "../../layout/head-reads";

const SEPARATOR: u32 = 0xff;

let text: usize = 0;

/** `count` is a power of two, 256 at most. */
export function isOfShard(record: usize, index: u32, count: u32): bool {
  const flags: u32 = load<u8>(record, S.FLAGS);
  if (!(flags & S.FLAG_HAS_SHARD)) {
    store<u8>(record, <u8>shardHash(record), S.SHARD_HASH);
    store<u8>(record, <u8>(flags | S.FLAG_HAS_SHARD), S.FLAGS);
  }
  return (<u32>load<u8>(record, S.SHARD_HASH) & (count - 1)) == index;
}

function shardHash(record: usize): u64 {
  if (text == 0) text = newBuffer();
  setBufferLength(text, 0);
  const count: u32 = load<u16>(record, S.PAIR_COUNT);
  const pairs = <usize>load<u32>(record, S.PAIRS);
  for (let i: u32 = 0; i < count; i++) {
    const pair = pairRecord(load<u32>(pairs + (<usize>i << 2)));
    const name = nameRecord(load<u32>(pair, PAIR_NAME));
    putBytes(text, load<u32>(name), load<u32>(name, NAME_LENGTH));
    putU8(text, SEPARATOR);
    putBytes(text, load<u32>(pair, PAIR_VALUE), load<u32>(pair, PAIR_VALUE_LENGTH));
    putU8(text, SEPARATOR);
  }
  return xxhash64(bufferAddress(text), <u32>bufferLength(text));
}
