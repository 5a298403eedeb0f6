/** What load balancers and orchestrators ask: `/ready`, and Prometheus' `/-/ready` and `/-/healthy`. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { PUBLIC } from "../http/access.ts";
import { redirectTo } from "./links.ts";
import type { Readiness } from "./views.ts";

export interface ProbeSources {
  readiness(): Readiness;
  notices(): readonly string[];
}

const TEXT = "text/plain; charset=utf-8";

export function registerProbes(
  app: FastifyInstance,
  { pathPrefix, prometheusPrefix }: Record<"pathPrefix" | "prometheusPrefix", string>,
  sources: ProbeSources,
): void {
  const ready = (reply: FastifyReply, yes: string, notes: readonly string[] = []): string => {
    const { isReady, reasons } = sources.readiness();
    void reply.type(TEXT).code(isReady ? 200 : 503);
    return `${[isReady ? yes : "not ready", ...reasons, ...notes].join("\n")}\n`;
  };
  // HAProxy's `option httpchk` sends OPTIONS unless it is given a method, and to "/" unless it is given a path.
  const add = (url: string, answer: (reply: FastifyReply) => string): void => {
    const handler = (_request: unknown, reply: FastifyReply): string => answer(reply);
    app.route({ ...PUBLIC, method: ["GET", "OPTIONS"], url, handler });
  };
  app.options("/", PUBLIC, (_request, reply) => ready(reply, "ready"));
  if (prometheusPrefix !== "") {
    // What a Prometheus has at "/".
    app.options(`${prometheusPrefix}/`, PUBLIC, (_request, reply) => ready(reply, "ready"));
    app.get(`${prometheusPrefix}/`, PUBLIC, (_request, reply) =>
      redirectTo(reply, pathPrefix, "/"),
    );
  }
  add("/ready", (reply) => {
    // Notices name tenants and settings.
    const notices = reply.request.seesAll ? sources.notices() : [];
    return ready(
      reply,
      "ready",
      notices.map((notice) => `note: ${notice}`),
    );
  });
  for (const prefix of new Set(["", prometheusPrefix])) {
    add(`${prefix}/-/ready`, (reply) => ready(reply, "Muninn is Ready."));
    add(`${prefix}/-/healthy`, (reply) => {
      void reply.type(TEXT);
      return "Muninn is Healthy.\n";
    });
  }
}
