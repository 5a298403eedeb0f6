import { OpError } from "../base/errors.ts";

export function badData(message: string): OpError<"bad-data"> {
  return new OpError("bad-data", message);
}

export function invalidParameter(name: string, reason: string): OpError<"bad-data"> {
  return badData(`invalid parameter "${name}": ${reason}`);
}
