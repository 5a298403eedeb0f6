/** How one field of a ring entry is written as a key and a value of its metadata. */

/** Every release shows a key without an underscore as a software version. */
type Key = `${string}_${string}`;

export interface Codec<Value> {
  readonly key: Key;
  readonly parse: (text: string) => Value | undefined;
  readonly format: (value: Value) => string | undefined;
}

/** Every heartbeat carries the metadata, and a value has at most 1024 bytes. */
export const MARKS_MAX = 64;

/** For a field with an encoding of its own. */
export function codec<Value>(own: Codec<Value>): Codec<Value> {
  return own;
}

export function text(key: Key): Codec<string> {
  return { key, parse: String, format: String };
}

export function number(key: Key): Codec<number> {
  return {
    key,
    parse: (value) => (Number(value) >= 0 ? Number(value) : undefined),
    format: String,
  };
}

export function list(key: Key): Codec<readonly string[]> {
  return {
    key,
    parse: (value) => value.split(","),
    format: (items) => items.slice(0, MARKS_MAX).join() || undefined,
  };
}

export function numberAndText<Value>(
  make: (first: number, rest: string) => Value,
): Codec<Value>["parse"] {
  return (value) => {
    const match = /^(\d+) (.*)$/s.exec(value);
    return match === null ? undefined : make(Number(match[1]), match[2] as string);
  };
}
