/** Mimir's block upload API (docs/reference/http-api.md). */
import type { FastifyInstance, FastifyRequest } from "fastify";
import { OpError } from "../../base/errors.ts";
import { BODY_WANTED } from "../../http/body.ts";
import { requestParameters } from "../../http/parameters.ts";
import { timeOutOnIdleness } from "../../http/read-timeouts.ts";
import type { BlockUploads } from "./block-uploads.ts";
import type { UploadId } from "./upload-state.ts";

export const META_BYTES_MAX = 1 << 20;

export function registerUploadRoutes(app: FastifyInstance, uploads: BlockUploads): void {
  const options = {
    config: { access: "write" },
    onRequest: app.requireTenant,
    bodyLimit: META_BYTES_MAX,
  } as const;

  app.post("/api/v1/upload/block/:block/start", options, async (request, reply) => {
    await uploads.begin(idOf(request), (request.body as Buffer | undefined) ?? new Uint8Array());
    return reply.send();
  });

  // Files have hundreds of megabytes, so this route reads its body itself.
  void app.register(async (scope) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser("*", (_request, _payload, done) => done(null));
    scope.post("/api/v1/upload/block/:block/files", options, async (request, reply) => {
      const length = request.headers["content-length"];
      const path = requestParameters(request).get("path") ?? "";
      const sizeBytes = length === undefined ? undefined : Number(length);
      timeOutOnIdleness(request.raw);
      try {
        await uploads.putFile(idOf(request), { path, sizeBytes, body: bodyOf(request) });
      } finally {
        // A client that is still sending would not get to read a refusal.
        request.raw.resume();
      }
      return reply.send();
    });
  });

  app.post("/api/v1/upload/block/:block/finish", options, async (request, reply) => {
    await uploads.finish(idOf(request));
    return reply.send();
  });

  app.get("/api/v1/upload/conditions", options, ({ tenant }) => uploads.conditions(tenant));

  app.get("/api/v1/upload/block/:block/check", options, async (request) => {
    const progress = await uploads.progress(idOf(request));
    const wantsStats = requestParameters(request).get("stats") === "true";
    if (!wantsStats || progress.result !== "complete") return progress;
    return { ...progress, stats: await uploads.stats(idOf(request)) };
  });
}

function idOf({ tenant, params }: FastifyRequest): UploadId {
  return { tenant, ulid: (params as { block: string }).block.toUpperCase() };
}

async function* bodyOf({ raw }: FastifyRequest): AsyncGenerator<Uint8Array> {
  raw.emit(BODY_WANTED);
  try {
    yield* raw.iterator({ destroyOnReturn: false }) as AsyncIterable<Uint8Array>;
  } catch (cause) {
    const text =
      "the request body ended early, or stalled for longer than -server.http-read-timeout";
    throw new OpError("body-incomplete", text, {}, { cause });
  }
}
