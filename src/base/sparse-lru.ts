import { LRUCache } from "lru-cache";

/** For a limit that is seldom reached: with `max`, lru-cache allocates room for all entries at once. */
export function sparseLru<Value extends {}>(entriesMax: number): LRUCache<string, Value> {
  return new LRUCache({ maxSize: entriesMax, sizeCalculation: () => 1 });
}
