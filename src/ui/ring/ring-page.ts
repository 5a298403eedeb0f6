/** A ring as a page, as JSON, and the form that forgets an instance. */

import type { FastifyReply, FastifyRequest } from "fastify";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import type { RingStatus } from "../../ring/status.ts";
import { FormGuard } from "../form-guard.ts";
import { type Html, html } from "../html.ts";
import { inItsForm } from "../json-errors.ts";
import { sendPage } from "../layout.ts";
import type { FormHandlers, FormPagesOptions } from "../page-handler.ts";
import { verdictCard } from "../verdict.ts";
import { answerForget, askForget, type ForgetContext, unknownInstance } from "./ring-forget.ts";
import { impactOf, instancePanel } from "./ring-impact.ts";
import { ringJson } from "./ring-json.ts";
import { ringKind } from "./ring-kind.ts";
import { ringNotices } from "./ring-notices.ts";
import { ringOverview } from "./ring-overview.ts";
import { restartCard } from "./ring-repair.ts";
import type { RingPageSource } from "./ring-source.ts";
import { ringTable } from "./ring-table.ts";
import { ringVerdict } from "./ring-verdict.ts";

export function ringHandlers(
  { frame, formKey }: FormPagesOptions,
  source: RingPageSource,
  path: string,
): FormHandlers {
  const context: ForgetContext = { frame, guard: new FormGuard(formKey), path, source };
  return {
    get: (request, reply) => inItsForm(request, reply, () => show(context, request, reply)),
    post: (request, reply) =>
      inItsForm(request, reply, () => answerForget(context, request, reply)),
  };
}

function show(context: ForgetContext, request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const { frame, source } = context;
  const parameters = requestParameters(request);
  const forget = parameters.get("forget");
  if (forget !== null && !wantsJson(request)) return askForget(context, reply, forget);
  const status = source.status();
  const without = parameters.get("without") ?? undefined;
  const isKnown = status.instances.some(({ id }) => id === without);
  if (wantsJson(request)) {
    if (without !== undefined && !isKnown) throw unknownInstance(source, status, without);
    const impact =
      without === undefined ? undefined : impactOf(ringKind(source.name), source, without);
    return reply.send(
      ringJson(source, status, { tokens: parameters.get("tokens") === "true", impact }),
    );
  }
  if (without !== undefined && !isKnown) void reply.code(404);
  return sendPage(reply, frame, {
    title: ringKind(source.name).title,
    body: ringPage(source, status, parameters),
    isLive: true,
    isWide: true,
    scripts: ["ring.js"],
  });
}

function ringPage(source: RingPageSource, status: RingStatus, parameters: URLSearchParams): Html {
  const kind = ringKind(source.name);
  const without = parameters.get("without");
  const closeLink = new URLSearchParams(parameters);
  closeLink.delete("without");
  const restart = source.restart?.();
  return html`<h1>${kind.title}</h1>
<p class="soft" data-key="purpose">${kind.purpose}</p>
${verdictCard(ringVerdict(source.name, status))}
${restart && status.instances.length > 0 ? restartCard(restart) : undefined}
${ringNotices(status).map((notice) => html`<section class="notice" data-key="${notice}">${notice}</section>`)}
${status.instances.length === 0 ? undefined : ringOverview(source, status)}
${
  without === null
    ? undefined
    : instancePanel(kind, source, { status, id: without, closeLink: `?${closeLink.toString()}` })
}
${status.instances.length === 0 ? undefined : html`<section data-key="table">${ringTable(status, parameters)}</section>`}
${parameters.get("tokens") === "true" ? tokenLists(source, status) : undefined}
<p class="soft" data-key="more">${status.instances.some(({ tokenCount }) => tokenCount > 0) ? html`<a href="?tokens=true">All tokens</a>. ` : undefined}For JSON, request this URL with <code>Accept: application/json</code>.</p>`;
}

function tokenLists(source: RingPageSource, { instances }: RingStatus): Html {
  return html`<section data-key="tokens"><h2>Tokens</h2>${instances.map(
    ({ id }) =>
      html`<details data-key="${id}"><summary>${id}</summary><p class="tokens">${source.tokensOf(id).join(" ")}</p></details>`,
  )}</section>`;
}
