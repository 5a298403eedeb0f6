/** The operator routes of an ingester, at Mimir's paths (docs/reference/http-api.md). */

import type { FastifyInstance, FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import { tryParseJson } from "../base/parse-json.ts";
import { OPERATOR } from "../http/access.ts";
import type { Lifecycler } from "./lifecycler.ts";

const BODY_BYTES_MAX = 4096;

export function registerLifecycleRoutes(app: FastifyInstance, lifecycler: Lifecycler): void {
  const options = { ...OPERATOR, bodyLimit: BODY_BYTES_MAX };

  app.route({
    method: ["GET", "POST"],
    url: "/ingester/flush",
    ...options,
    config: { access: "operator", changesStateOnGet: () => true },
    handler: async (request, reply) => {
      liftWriteTimeout(request);
      await lifecycler.flush(tenantsOf(request));
      return reply.code(204).send();
    },
  });

  app.post("/ingester/shutdown", options, async (request, reply) => {
    liftWriteTimeout(request);
    await lifecycler.shutdown();
    return reply.code(204).send();
  });

  app.get("/ingester/prepare-shutdown", options, async (_request, reply) =>
    reply.type("text/plain; charset=utf-8").send(lifecycler.isPrepared ? "set\n" : "unset\n"),
  );
  app.post("/ingester/prepare-shutdown", options, async (_request, reply) => {
    await lifecycler.prepareShutdown();
    return reply.code(204).send();
  });
  app.delete("/ingester/prepare-shutdown", options, async (_request, reply) => {
    await lifecycler.undoPrepareShutdown();
    return reply.code(204).send();
  });

  for (const [method, readOnly] of [
    ["GET", undefined],
    ["POST", true],
    ["DELETE", false],
  ] as const) {
    app.route({
      method,
      url: "/ingester/prepare-instance-ring-downscale",
      ...options,
      handler: async () => {
        if (readOnly !== undefined) lifecycler.setReadOnly(readOnly);
        return { timestamp: lifecycler.readOnlySinceSeconds };
      },
    });
  }

  app.route({
    method: ["GET", "POST"],
    url: "/ingester/mode",
    ...options,
    config: { access: "operator", changesStateOnGet: ({ query }) => "mode" in (query as object) },
    handler: async (request) => {
      const { mode } = request.query as { mode?: unknown };
      const wanted = request.method === "POST" ? (mode ?? formField(request, "mode")) : mode;
      if (wanted !== undefined) lifecycler.setReadOnly(isReadOnlyMode(wanted));
      return { mode: lifecycler.readOnlySinceSeconds > 0 ? "READONLY" : "ACTIVE" };
    },
  });

  app.route({
    method: ["GET", "PUT", "DELETE"],
    url: "/ingester/unregister-on-shutdown",
    ...options,
    handler: async (request) => {
      if (request.method === "PUT") lifecycler.unregisterOnShutdown = unregisterOf(request.body);
      if (request.method === "DELETE") lifecycler.unregisterOnShutdown = undefined;
      return { unregister: lifecycler.unregisterOnShutdown };
    },
  });
}

/** The tenants that a flush names. */
export function tenantsOf({ query }: FastifyRequest): string[] {
  return [(query as { tenant?: string | string[] }).tenant ?? []].flat();
}

/** Flushing a large head takes minutes, and the caller needs to know how it ended. */
export function liftWriteTimeout({ socket }: FastifyRequest): void {
  if (socket.timeout) socket.setTimeout(0);
}

function isReadOnlyMode(mode: unknown): boolean {
  const text = String(mode).toUpperCase();
  if (text === "READONLY") return true;
  if (text === "ACTIVE") return false;
  throw new OpError("bad-request", `mode must be READONLY or ACTIVE, not ${JSON.stringify(mode)}`);
}

function unregisterOf(body: unknown): boolean {
  const parsed = tryParseJson(textOf(body));
  const unregister = (parsed as { unregister?: unknown } | undefined | null)?.unregister;
  if (typeof unregister === "boolean") return unregister;
  throw new OpError(
    "bad-request",
    'the body must be {"unregister": true} or {"unregister": false}',
  );
}

function formField({ body, multipart }: FastifyRequest, name: string): string | undefined {
  return (multipart ?? new URLSearchParams(textOf(body))).get(name) ?? undefined;
}

function textOf(body: unknown): string {
  return Buffer.isBuffer(body) ? body.toString("utf8") : "";
}
