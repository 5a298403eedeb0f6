/** The response bodies of OTLP/HTTP, which have the encoding of the request. */
import protobuf from "protobufjs/light.js";

export type OtlpEncoding = "protobuf" | "json";

export const CONTENT_TYPES: Readonly<Record<OtlpEncoding, string>> = {
  protobuf: "application/x-protobuf",
  json: "application/json",
};

export interface PartialSuccess {
  readonly rejectedDataPoints: number;
  readonly errorMessage: string;
}

/** An ExportMetricsServiceResponse. */
export function encodeExportResponse(encoding: OtlpEncoding, partial?: PartialSuccess): Buffer {
  if (partial === undefined) return Buffer.from(encoding === "json" ? "{}" : "");
  const { rejectedDataPoints, errorMessage } = partial;
  if (encoding === "json") {
    const partialSuccess = { rejectedDataPoints: String(rejectedDataPoints), errorMessage };
    return Buffer.from(JSON.stringify({ partialSuccess }));
  }
  const inner = numberAndText(rejectedDataPoints, errorMessage);
  return Buffer.from(protobuf.Writer.create().uint32(0x0a).bytes(inner).finish());
}

/** gRPC's codes for HTTP statuses. */
const RPC_CODES: Readonly<Record<number, number>> = {
  401: 16, // UNAUTHENTICATED
  403: 7, // PERMISSION_DENIED
  409: 9, // FAILED_PRECONDITION
  413: 8, // RESOURCE_EXHAUSTED
  429: 8,
};
const INVALID_ARGUMENT = 3;
const UNAVAILABLE = 14;

/** A google.rpc.Status. */
export function encodeStatus(encoding: OtlpEncoding, httpStatus: number, message: string): Buffer {
  const code = RPC_CODES[httpStatus] ?? (httpStatus >= 500 ? UNAVAILABLE : INVALID_ARGUMENT);
  if (encoding === "json") return Buffer.from(JSON.stringify({ code, message }));
  return Buffer.from(numberAndText(code, message));
}

/** Both messages have an integer as field 1 and a string as field 2. */
function numberAndText(number: number, text: string): Uint8Array {
  return protobuf.Writer.create()
    .uint32(0x08)
    .int64(number)
    .uint32(0x12)
    .bytes(Buffer.from(text))
    .finish();
}
