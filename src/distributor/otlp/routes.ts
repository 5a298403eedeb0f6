/** OTLP/HTTP for metrics, at Mimir's path and at Prometheus'. See docs/send/opentelemetry.md. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { extraLabelsOfWrite } from "../../http/extra-labels.ts";
import type { ErrorFormat } from "../../http/server.ts";
import {
  CONTENT_TYPES,
  encodeExportResponse,
  encodeStatus,
  type OtlpEncoding,
} from "../../wire/otlp/responses.ts";
import type { Admission } from "../admission.ts";
import type { Distributor } from "../distributor.ts";
import { admissionHook, bodyLimitOf, quoted, whileAdmitted } from "../routes.ts";
import { type Compression, isCompression, SIZE_FLAG } from "./decompress.ts";
import type { OtlpHandler } from "./handler.ts";
import type { OtlpOptions } from "./receiver.ts";

const PATHS = ["/otlp/v1/metrics", "/api/v1/otlp/v1/metrics"];
const SUPPORTED =
  "OTLP needs the Content-Type application/x-protobuf or application/json, and the Content-Encoding gzip, zstd, lz4 or none";

export function registerOtlpRoutes(
  app: FastifyInstance,
  options: OtlpOptions,
  distributor: Distributor,
  otlp: OtlpHandler,
): void {
  const { bodyLimit, bodyLimitFlag } = bodyLimitOf(
    distributor,
    options.maxOtlpRequestSizeBytes,
    SIZE_FLAG,
  );
  const admit = admissionHook(app, distributor, bodyLimit, whyUnsupported);
  const handler = async (
    request: FastifyRequest,
    reply: FastifyReply,
    admission: Admission,
  ): Promise<FastifyReply> => {
    const { tenant } = request;
    const encoding = encodingOf(request) ?? "protobuf";
    const bytes = Buffer.isBuffer(request.body) ? request.body : Buffer.alloc(0);
    admission.resize(bytes.length);
    distributor.countsOf(tenant).otlpRequests++;
    const compression = compressionOf(request) ?? "identity";
    const isAbandoned = (): boolean => reply.raw.destroyed;
    const loss = await otlp.store(
      {
        tenant,
        bytes,
        encoding,
        compression,
        isAbandoned,
        extraLabels: extraLabelsOfWrite(request),
      },
      { admission },
    );
    // For the request log and the tenants page, since the status will not show it.
    if (loss !== undefined) request.failure = { error: loss.error, level: "debug" };
    const partial = loss && { rejectedDataPoints: loss.points, errorMessage: loss.error.message };
    return reply.type(CONTENT_TYPES[encoding]).send(encodeExportResponse(encoding, partial));
  };
  for (const url of PATHS) {
    app.route({
      method: "POST",
      url,
      bodyLimit,
      config: { access: "write", isPush: true, bodyLimitFlag, errorFormat },
      onRequest: [app.requireTenant, admit],
      handler: (request, reply) =>
        whileAdmitted(request, (admission) => handler(request, reply, admission)),
    });
  }
}

/** OTLP clients retry only these, and drop the data after any other error. */
const RETRIED = [429, 502, 503, 504];

const errorFormat: ErrorFormat = ({ status: given, message }, request) => {
  const encoding = encodingOf(request) ?? "protobuf";
  const status = given < 500 || RETRIED.includes(given) ? given : 503;
  return { status, type: CONTENT_TYPES[encoding], body: encodeStatus(encoding, status, message) };
};

function encodingOf(request: FastifyRequest): OtlpEncoding | undefined {
  const type = request.headers["content-type"]?.split(";", 1)[0]?.trim().toLowerCase();
  if (type === CONTENT_TYPES.protobuf) return "protobuf";
  return type === CONTENT_TYPES.json ? "json" : undefined;
}

function compressionOf(request: FastifyRequest): Compression | undefined {
  const name = request.headers["content-encoding"]?.trim().toLowerCase() || "identity";
  return isCompression(name) ? name : undefined;
}

function whyUnsupported(request: FastifyRequest): string | undefined {
  if (encodingOf(request) === undefined) {
    return `the Content-Type ${quoted(request.headers["content-type"] ?? "")} is not supported; ${SUPPORTED}`;
  }
  if (compressionOf(request) !== undefined) return undefined;
  return `the Content-Encoding ${quoted(request.headers["content-encoding"] ?? "")} is not supported; ${SUPPORTED}`;
}
