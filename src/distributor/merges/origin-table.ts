/** A hash table of series, with what is known about the origins of each. Objects would take several times the memory and time. */

/** A slot has these u32. The first three are the start of the series id. */
const SLOT_WORDS = 14;
/** The low 24 bits are the origin that writes the series, which is never 0 in a used slot. */
export const WRITER = 3;
export const ORIGIN_MASK = 0xff_ffff;
export const HAS_ENDED = 1 << 24;
export const IS_TOUCHED = 1 << 25;
/** The origins that wrote it before, the latest first. */
export const FORMER = 4;
export const FORMER_COUNT = 4;
/** These count f64 from half the slot's position. */
export const FIRST_MS = 4;
export const LAST_MS = 5;
export const REFUSED_MS = 6;

const SLOTS_MIN = 4;

export class OriginTable {
  words = new Uint32Array(SLOTS_MIN * SLOT_WORDS);
  times = new Float64Array(this.words.buffer);
  count = 0;
  readonly #seed: number;
  #mask = SLOTS_MIN - 1;

  /** `seed` is random, so that a sender cannot aim its series at one slot. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Returns the position in `words` of the series' slot, or of a free one. */
  find(id0: number, id1: number, id2: number): number {
    const { words } = this;
    const mixed = Math.imul(id1 ^ this.#seed, 0x9e37_79b1);
    for (let slot = Math.imul(mixed ^ (mixed >>> 15) ^ id2, 0x85eb_ca6b) >>> 8; ; slot++) {
      const at = (slot & this.#mask) * SLOT_WORDS;
      if (words[at + WRITER] === 0) return at;
      if (words[at] === id0 && words[at + 1] === id1 && words[at + 2] === id2) return at;
    }
  }

  /** Adds a series that is absent, and returns its position. The caller sets its writer. */
  add(id0: number, id1: number, id2: number): number {
    if (4 * ++this.count > 3 * (this.#mask + 1)) this.#rebuild(2 * (this.#mask + 1));
    const at = this.find(id0, id1, id2);
    this.words.set([id0, id1, id2], at);
    return at;
  }

  /** Drops the series that nothing has touched since the previous call. */
  sweep(): void {
    const { words, count } = this;
    for (let at = WRITER; at < words.length; at += SLOT_WORDS) {
      const writer = words[at] as number;
      const isTouched = (writer & IS_TOUCHED) !== 0;
      if (writer !== 0 && !isTouched) this.count--;
      words[at] = isTouched ? writer & ~IS_TOUCHED : 0;
    }
    if (this.count < count)
      this.#rebuild(Math.max(SLOTS_MIN, 2 ** Math.ceil(Math.log2(1.5 * this.count))));
  }

  #rebuild(slots: number): void {
    const old = this.words;
    this.words = new Uint32Array(slots * SLOT_WORDS);
    this.times = new Float64Array(this.words.buffer);
    this.#mask = slots - 1;
    for (let from = 0; from < old.length; from += SLOT_WORDS) {
      if (old[from + WRITER] === 0) continue;
      const to = this.find(old[from] as number, old[from + 1] as number, old[from + 2] as number);
      for (let word = 0; word < SLOT_WORDS; word++)
        this.words[to + word] = old[from + word] as number;
    }
  }
}
