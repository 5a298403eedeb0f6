/** The first page of a process that answers queries, and what browsers need for it. */

import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { PUBLIC } from "../../http/access.ts";
import { ALL_TENANTS } from "../../http/auth/credentials-file.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { Bundle } from "./bundle.ts";
import { type ExplorePageData, explorePage } from "./explore-page.ts";

const PAGE = { config: { access: "page", policy: "no-series" } } as const;

/** `bundle`: undefined if it was not built, which the page then says. */
export function registerExplore(
  app: FastifyInstance,
  frame: PageFrame,
  data: Omit<ExplorePageData, "origin" | "ownTenants">,
  bundle: Bundle | undefined,
): void {
  // The template functions graphLink and tableLink lead here.
  app.get("/graph", PAGE, (request, reply) => {
    const given = request.query as Record<string, string | string[] | undefined>;
    const view = given["g0.tab"] === "1" ? "table" : "graph";
    const search = new URLSearchParams({ query: String(given["g0.expr"] ?? ""), view });
    // A template may append a tenant of its own choice to the link.
    const tenant = [given["tenant"]].flat().at(-1);
    if (tenant !== undefined) search.set("tenant", tenant);
    return reply.redirect(`./?${search.toString()}`, 302);
  });
  if (bundle === undefined) {
    app.get("/", PAGE, (_request, reply) => notBuilt(reply));
    return;
  }
  registerBundle(app, bundle);
  const { script, style } = bundle;
  app.get("/", PAGE, (request, reply) =>
    sendPage(reply, frame, {
      title: "Explore",
      isWide: true,
      styles: [style.name],
      scripts: ["address.js", script.name],
      body: explorePage({
        ...data,
        ...tenantChoice(data, request),
        origin: `${request.protocol}://${request.host}`,
      }),
    }),
  );
}

/** A caller that may not open the status pages is offered the tenants of its header or credential. */
function tenantChoice(
  { tenantPaths }: Pick<ExplorePageData, "tenantPaths">,
  { caller, seesAll, namedTenants }: FastifyRequest,
): Pick<ExplorePageData, "tenantPaths" | "ownTenants"> {
  if (seesAll) return { tenantPaths, ownTenants: [] };
  return {
    tenantPaths: [],
    ownTenants: namedTenants ?? [...(caller?.tenants ?? [])].filter((name) => name !== ALL_TENANTS),
  };
}

function registerBundle(app: FastifyInstance, { script, style }: Bundle): void {
  for (const { name, type, content } of [script, style]) {
    app.get(`/ui/${name}`, PUBLIC, (_request, reply) =>
      reply
        .type(`${type}; charset=utf-8`)
        .header("cache-control", "public, max-age=31536000, immutable")
        .header("x-content-type-options", "nosniff")
        .send(content),
    );
  }
}

function notBuilt(reply: FastifyReply): FastifyReply {
  return reply
    .code(503)
    .type("text/plain; charset=utf-8")
    .send(
      "The Explore page is not built: run `npm run build` and start again. /status and the other pages work.\n",
    );
}
