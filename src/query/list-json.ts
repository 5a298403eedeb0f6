import { OpError } from "../base/errors.ts";

/** JSON of a value that holds label names or values. Throws OpError "execution" if it is longer than a string can be. */
export function listJson(value: object): string {
  try {
    return JSON.stringify(value);
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    const message =
      "the list is larger than 512 MiB: narrow match[] or the time range, or set limit";
    throw new OpError("execution", message, {}, { cause });
  }
}
