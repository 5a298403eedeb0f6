/**
 * `POST /api/v1/push`, and the paths of other stores: remote write 1.0 and 2.0, chosen by the Content-Type.
 *
 * Type, encoding, instance limits and request rate are checked when the head of the request is there, before a
 * byte of the body is read.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { must } from "../base/assert.ts";
import { OpError } from "../base/errors.ts";
import { extraLabelsOfWrite } from "../http/extra-labels.ts";
import { THANOS_TENANT_HEADER } from "../http/tenancy.ts";
import type { Admission } from "./admission.ts";
import type { Distributor } from "./distributor.ts";
import type { PushCounts, PushOutcome } from "./push-outcome.ts";

declare module "fastify" {
  interface FastifyRequest {
    /** Of a push, from when its head is accepted until its handler runs. */
    admission: Admission | undefined;
  }
}

const PATHS = ["/api/v1/push", "/api/v1/write"];
/** Of Thanos, Cortex, and VictoriaMetrics or a Prometheus below its prefix. */
const PEER_PATHS = ["/api/v1/receive", "/api/prom/push", "/prometheus/api/v1/write"];
const SUPPORTED =
  "supported are Content-Encoding snappy and Content-Type application/x-protobuf with proto=prometheus.WriteRequest (remote write 1.0, the default) or proto=io.prometheus.write.v2.Request (2.0)";
const FORMATS = new Map<string, "1.0" | "2.0">([
  ["prometheus.WriteRequest", "1.0"],
  ["io.prometheus.write.v2.Request", "2.0"],
]);
const NOTHING_WRITTEN = { samples: 0, histograms: 0, exemplars: 0 };

export function registerDistributorRoutes(
  app: FastifyInstance,
  distributor: Distributor,
  { maxRecvMsgSizeBytes }: { readonly maxRecvMsgSizeBytes: number },
): void {
  const { bodyLimit, bodyLimitFlag } = bodyLimitOf(
    distributor,
    maxRecvMsgSizeBytes,
    "-distributor.max-recv-msg-size",
  );
  const admit = admissionHook(app, distributor, bodyLimit, whyUnsupported);
  for (const url of [...PATHS, ...PEER_PATHS]) {
    const checks = PEER_PATHS.includes(url) ? [refuseOtherTenant] : [];
    app.route({
      method: "POST",
      url,
      bodyLimit,
      compress: false,
      config: {
        access: "write",
        isPush: true,
        bodyLimitFlag,
        // vmagent retries every status but 400, 409 and 415 for ever, and sends nothing else meanwhile.
        tooLargeStatus: 400,
      },
      onRequest: [announce, app.requireTenant, ...checks, admit],
      handler: async (request, reply) => {
        const body = Buffer.isBuffer(request.body) ? request.body : Buffer.alloc(0);
        const format = formatOf(request) ?? "1.0";
        const extraLabels = extraLabelsOfWrite(request);
        const outcome = await whileAdmitted(request, (admission) => {
          admission.resize(body.length);
          const connection = request.socket;
          const context = {
            admission,
            retryAttempt: retryAttempt(request),
            format,
            connection,
            extraLabels,
          };
          return distributor.push(request.tenant, body, context);
        });
        if (outcome.counts !== undefined) setWritten(reply, outcome.counts.written);
        if (outcome.status >= 300) throw errorOf(outcome);
        return reply.code(format === "2.0" && outcome.status === 200 ? 204 : outcome.status).send();
      },
    });
  }
}

/** The configured limit, or what the process's memory allows, with the name of its cause. */
export function bodyLimitOf(
  { memory }: Distributor,
  configuredBytes: number,
  flag: string,
): { readonly bodyLimit: number; readonly bodyLimitFlag: string } {
  return memory.bodyBytesMax < configuredBytes
    ? { bodyLimit: memory.bodyBytesMax, bodyLimitFlag: "the memory of the process" }
    : { bodyLimit: configuredBytes, bodyLimitFlag: flag };
}

/** An onRequest hook that refuses a push before its body is read, or sets `request.admission`. */
export function admissionHook(
  app: FastifyInstance,
  distributor: Distributor,
  bodyBytesMax: number,
  whyRefused: (request: FastifyRequest) => string | undefined,
): (request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void) => void {
  if (!app.hasRequestDecorator("admission")) app.decorateRequest("admission", undefined);
  return (request, reply, done) => {
    const unsupported = whyRefused(request);
    if (unsupported !== undefined) {
      done(new OpError("unsupported-media-type", unsupported));
      return;
    }
    const announced = Number(request.headers["content-length"] ?? 0);
    // A body that is too large is refused by the server before it is read: it needs no room.
    const sizeBytes = announced <= bodyBytesMax ? announced : 0;
    const admitted = distributor.admit(request.tenant, sizeBytes, retryAttempt(request));
    if ("status" in admitted) {
      done(errorOf(admitted));
      return;
    }
    request.admission = admitted;
    reply.raw.once("close", () => request.admission?.release());
    done();
  };
}

/** Counts the push as in flight until `work` ends, even if the client hangs up: its body may be waiting in a queue. */
export async function whileAdmitted<Result>(
  request: FastifyRequest,
  work: (admission: Admission) => Promise<Result>,
): Promise<Result> {
  const admission = must(request.admission, "the hook has admitted the push");
  request.admission = undefined;
  try {
    return await work(admission);
  } finally {
    admission.release();
  }
}

/** Ignoring Thanos' header would store the samples as another tenant's. */
function refuseOtherTenant(
  request: FastifyRequest,
  _reply: FastifyReply,
  done: (error?: Error) => void,
): void {
  const named = request.headers[THANOS_TENANT_HEADER]?.toString() ?? "";
  if (named !== "" && named !== request.tenant) {
    const message = `the header THANOS-TENANT names ${quoted(named)}, but the push is for the tenant ${quoted(request.tenant)}: only X-Scope-OrgID names a tenant, and only with -auth.multitenancy-enabled=true; make the two agree, or remove THANOS-TENANT`;
    done(new OpError("invalid-tenant", message));
  } else done();
}

/** Every response to a 2.0 request has the headers, also one that refuses it before its body is read. */
function announce(request: FastifyRequest, reply: FastifyReply, done: () => void): void {
  if (formatOf(request) === "2.0") setWritten(reply, NOTHING_WRITTEN);
  done();
}

function setWritten(reply: FastifyReply, written: PushCounts["written"]): void {
  void reply.headers({
    "x-prometheus-remote-write-samples-written": written.samples,
    "x-prometheus-remote-write-histograms-written": written.histograms,
    "x-prometheus-remote-write-exemplars-written": written.exemplars,
  });
}

function retryAttempt(request: FastifyRequest): string | undefined {
  const header = request.headers["retry-attempt"];
  return typeof header === "string" ? header : undefined;
}

/** Codes of docs/reference/errors.md; status and Retry-After come from the outcome. */
export function errorOf(outcome: PushOutcome): Error {
  const { status, message, retryAfterSeconds, refusals, storedSamples } = outcome;
  const data = { httpStatus: status, retryAfterSeconds, refusals, storedSamples };
  switch (outcome.kind) {
    case "rate-limited":
      return new OpError("push-rate-limited", message, data);
    case "instance-limit":
      if (status === 503) return new OpError("memory-full", message, data);
      return new OpError("push-instance-limit", message, data);
    case "standby":
      return new OpError("push-standby-ahead", message, data);
    case "failed":
      return new OpError("push-failed", message, data, { cause: outcome.cause });
    case "invalid":
    case "stored":
    case "deduplicated":
      return new OpError("push-invalid", message, data);
  }
}

/** Senders that leave a header out are taken at their word: remote write had no other format for years. */
function whyUnsupported(request: FastifyRequest): string | undefined {
  const type = request.headers["content-type"];
  const encoding = request.headers["content-encoding"];
  if (type !== undefined && formatOf(request) === undefined)
    return `the Content-Type ${quoted(type)} is not supported; ${SUPPORTED}`;
  if (encoding !== undefined && encoding.trim().toLowerCase() !== "snappy") {
    return `the Content-Encoding ${quoted(encoding)} is not supported; ${SUPPORTED}`;
  }
  return undefined;
}

/**
 * Undefined: the Content-Type is not supported. As in Mimir, senders may label 1.0 with any media type. JSON is refused,
 * because it is never a remote write body, and `proto` counts wherever it stands.
 */
function formatOf({ headers }: FastifyRequest): "1.0" | "2.0" | undefined {
  const type = headers["content-type"];
  if (type === undefined || type === "application/x-protobuf") return "1.0";
  if (type === "application/x-protobuf;proto=io.prometheus.write.v2.Request") return "2.0";
  const [media = "", ...parameters] = type.split(";").map((part) => part.trim());
  if (media.toLowerCase() === "application/json") return undefined;
  const formats = new Set(
    parameters.flatMap((parameter) => {
      const [name = "", value = ""] = parameter.split("=").map((part) => part.trim());
      return name.toLowerCase() === "proto" ? [FORMATS.get(unquoted(value))] : [];
    }),
  );
  if (formats.size === 0) return "1.0";
  return formats.size === 1 ? [...formats][0] : undefined;
}

function unquoted(value: string): string {
  return value.replace(/^"(.*)"$/, "$1");
}

/** A header may hold anything: JSON escapes it, and a text needs no more than its start. */
export function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 100));
}
