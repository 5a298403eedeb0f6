/**
 * Operational failures: what can go wrong in a correct program (bad input, full disk, limits).
 * Each has a literal `code` that docs/reference/errors.md lists; `data` carries what a program may want to read.
 * Expected outcomes on hot paths are values instead, and bugs are `assert`s (see assert.ts).
 */
export class OpError<Code extends string = string> extends Error {
  override name = "OpError";
  readonly code: Code;
  readonly data: Readonly<Record<string, unknown>>;

  constructor(
    code: Code,
    message: string,
    data: Record<string, unknown> = {},
    options?: { cause?: unknown },
  ) {
    super(message, options);
    this.code = code;
    this.data = data;
  }
}

/** Bytes on disk that are not what was written: says where, so that an operator can look. */
export class CorruptionError extends OpError<"corruption"> {
  constructor(message: string, where: { file: string; offsetBytes: number }) {
    super("corruption", `${where.file} at byte ${where.offsetBytes}: ${message}`, { ...where });
  }
}

/** Node's advice in a certificate error, or the place for it. The system's CAs are trusted already. */
const NODE_CA_ADVICE =
  /; if the root CA is installed locally, try running Node\.js with --use-system-ca|(?<=unable to get local issuer certificate)(?!;)/;
const CA_ADVICE = "; add its CA to the system's store, or name it in SSL_CERT_FILE";

export function errorMessage(error: unknown): string {
  return String(error instanceof Error ? error.message : error).replace(NODE_CA_ADVICE, CA_ADVICE);
}

/** A connection to a host with several addresses fails with an error for each, and no message of its own. */
export function firstErrorMessage(error: unknown): string {
  return errorMessage(error instanceof AggregateError ? (error.errors[0] ?? error) : error);
}
