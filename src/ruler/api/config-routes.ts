/** The HTTP side of Mimir's API for reading and changing rule groups. */
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from "fastify";
import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import type { Access } from "../../http/access.ts";
import type { ErrorFormat } from "../../http/server.ts";
import type { ConfigRequest, RuleConfigService } from "../../rpc/ruler.ts";
import { BACKFILL_PATH } from "../backfill/protocol.ts";
import type { ConfigApi } from "./config-api.ts";
import { BODY_BYTES_MAX, DRY_RUN_PATH, OWNER_BYTES_MAX, RULES_PATH } from "./config-protocol.ts";

const OVERRIDE_HEADER = "x-mimir-ruler-override-namespace-protection";
const ACCEPTED = { status: "success", data: null, errorType: "", error: "" };

const COUNT = z.coerce.number().int().min(0).default(0);
const QUERY = z.object({
  owner: z
    .string()
    .refine(
      (text) => text !== "" && Buffer.byteLength(text) <= OWNER_BYTES_MAX,
      `must have 1 to ${OWNER_BYTES_MAX} bytes`,
    )
    .optional(),
  owners: z.stringbool().default(false),
  added: COUNT,
  added_here: COUNT,
});

/** Grafana and mimirtool show these bodies as they are. */
const asText: ErrorFormat = ({ status, message }) => ({
  status,
  type: "text/plain; charset=utf-8",
  body: Buffer.from(`${message}\n`),
});

/** `gate`: the readiness check. */
function routeOptions(app: FastifyInstance, gate: onRequestHookHandler, access: Access) {
  return {
    config: { access, errorFormat: asText },
    onRequest: access === "operator" ? [gate] : [gate, app.requireTenant],
  };
}

/** Served only by rulers, and also with the configuration API off. */
export function registerRulerAdminRoutes(
  app: FastifyInstance,
  api: ConfigApi,
  gate: onRequestHookHandler,
): void {
  app.get("/ruler/rule_groups", routeOptions(app, gate, "operator"), async (_request, reply) =>
    sendYaml(reply, await api.listAll()),
  );
  app.get("/ruler/tenants", routeOptions(app, gate, "operator"), async () => ({
    tenants: await api.tenants(),
  }));
  app.post(
    "/ruler/delete_tenant_config",
    routeOptions(app, gate, "admin"),
    async (request, reply) => {
      await api.removeTenant(request.tenant);
      return reply.code(200).send();
    },
  );
}

export function registerConfigRoutes(
  app: FastifyInstance,
  prometheusPrefix: string,
  api: RuleConfigService,
  gate: onRequestHookHandler,
): void {
  const handler =
    (action: ConfigRequest["action"]) => async (request: FastifyRequest, reply: FastifyReply) => {
      const { tenant, caller, body, headers } = request;
      const { namespace, group } = request.params as Pick<ConfigRequest, "namespace" | "group">;
      if (namespace === "" || group === "") return reply.callNotFound();
      const overrides = String(headers[OVERRIDE_HEADER] ?? "")
        .split(",")
        .map((name) => name.trim());
      const bytes = Buffer.isBuffer(body) ? body : new Uint8Array(0);
      const { data: query, error } = QUERY.safeParse(
        Object.fromEntries(new URL(request.url, "http://host").searchParams),
      );
      if (query === undefined) throw new OpError("bad-request", z.prettifyError(error));
      const { owner } = query;
      const added = { all: query.added, here: query.added_here };
      const call = { action, namespace, group, body: bytes, owner, added, overrides, caller };
      const response = await api.config(tenant, call);
      const { yaml, owners, protectedNamespaces = [], warnings = [] } = response;
      if (protectedNamespaces.length > 0) {
        const names = protectedNamespaces.map((name) =>
          name.replaceAll(/[^ -~]+/g, encodeURIComponent),
        );
        void reply.header("x-mimir-ruler-protected-namespaces", names.join(","));
      }
      if (query.owners && owners !== undefined) return reply.send({ yaml, owners });
      if (yaml !== undefined) return sendYaml(reply, yaml);
      return reply.code(202).send(warnings.length === 0 ? ACCEPTED : { ...ACCEPTED, warnings });
    };
  const change = () => ({ ...routeOptions(app, gate, "rules"), bodyLimit: BODY_BYTES_MAX });
  const root = `${prometheusPrefix}${RULES_PATH}`;
  const namespace = `${root}/:namespace`;
  const group = `${namespace}/:group`;
  for (const url of [root, namespace, group]) {
    app.get(url, routeOptions(app, gate, "rules-read"), handler("get"));
  }
  app.post(namespace, change(), handler("put"));
  for (const url of [namespace, group]) app.delete(url, change(), handler("remove"));
  const tried = `${prometheusPrefix}${DRY_RUN_PATH}/:namespace`;
  app.post(tried, change(), handler("try-put"));
  app.delete(`${tried}/:group`, change(), handler("try-remove"));
}

/** For a process without a ruler. */
export function registerBackfillHint(
  app: FastifyInstance,
  prometheusPrefix: string,
  gate: onRequestHookHandler,
): void {
  const options = { ...routeOptions(app, gate, "rules"), bodyLimit: BODY_BYTES_MAX };
  app.post(`${prometheusPrefix}${BACKFILL_PATH}`, options, async () => {
    const text = `this process has no ruler and does not forward a backfill; send it to a ruler's HTTP port (-target=ruler, backend or all)`;
    throw new OpError("backfill-refused", text);
  });
}

function sendYaml(reply: FastifyReply, text: string): FastifyReply {
  return reply.type("application/yaml").header("x-content-type-options", "nosniff").send(text);
}
