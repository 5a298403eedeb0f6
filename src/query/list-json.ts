import { OpError } from "../base/errors.ts";

/** Throws OpError "execution" if the JSON exceeds the maximum string length. */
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
