import { OpError } from "../../base/errors.ts";

/** The error for an aborted signal. */
export function abortReason(signal: AbortSignal): OpError {
  if (signal.reason instanceof OpError) return signal.reason;
  return new OpError(
    "canceled",
    "the call to an ingester was canceled",
    {},
    { cause: signal.reason },
  );
}
