/** What all pages of blocks have in common: whose they are, and what is shown when the bucket does not answer. */

import type { FastifyReply, FastifyRequest } from "fastify";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { answerFor } from "../../http/errors.ts";
import { requestParameters } from "../../http/parameters.ts";
import { parseTenant } from "../../http/tenancy.ts";
import { type Html, html } from "../html.ts";
import { type PageFrame, sendPage } from "../layout.ts";
import type { PageHandler } from "../page-handler.ts";

export interface BlocksPage {
  readonly title: string;
  json(): object;
  page(parameters: URLSearchParams): Html;
}

export interface BlocksRoute {
  readonly title: string;
  /** `tenant`: of the path; "" if that has none. May reject with an OpError. */
  load(tenant: string): Promise<BlocksPage>;
}

export function blocksHandler(frame: PageFrame, route: BlocksRoute): PageHandler {
  return async (request, reply) => {
    try {
      return send(request, reply, frame, await route.load(tenantOf(request)));
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      const { status, message } = answerFor(error);
      if (wantsJson(request)) return reply.code(status).send({ error: message });
      // The page waits only for what can recover.
      if (status < 500) throw error;
      return sendPage(reply.code(status), frame, {
        title: route.title,
        isLive: true,
        body: html`<h1>${route.title}</h1><section class="notice bad" role="alert">${message}</section>`,
      });
    }
  };
}

function send(
  request: FastifyRequest,
  reply: FastifyReply,
  frame: PageFrame,
  content: BlocksPage,
): FastifyReply {
  if (wantsJson(request)) return reply.send(content.json());
  return sendPage(reply, frame, {
    title: content.title,
    body: content.page(requestParameters(request)),
    isLive: true,
    isWide: true,
    scripts: ["blocks.js"],
  });
}

/** It becomes a path in the bucket. */
function tenantOf({ params }: FastifyRequest): string {
  const { tenant } = params as { readonly tenant?: string };
  if (tenant === undefined) return "";
  const parsed = parseTenant(tenant);
  if (parsed.kind === "tenant") return tenant;
  throw new OpError("invalid-tenant", parsed.kind === "invalid" ? parsed.message : "no tenant");
}
