/** One line for each administrative change, done or refused: who asked for what, and the result. */
import type { FastifyRequest } from "fastify";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { changesState } from "./access.ts";
import { pathOf, requestParameters } from "./parameters.ts";
import { TENANT_HEADER } from "./tenancy.ts";

const TEXT_LENGTH_MAX = 4096;

export function isAudited(request: FastifyRequest): boolean {
  return request.routeOptions.config.access !== "write" && changesState(request);
}

/** `address` is taken when the request arrives: a closed socket no longer has one. */
export function writeAudit(
  logger: Logger,
  request: FastifyRequest,
  { address, status }: { readonly address: string; readonly status: number },
): void {
  const { headers } = request;
  const fields = {
    caller: request.caller?.name ?? "(anonymous)",
    address,
    forwardedFor: shortened(headers["x-forwarded-for"]),
    method: request.method,
    path: shortened(pathOf(request.url)),
    parameters: shortened(parametersText(request)),
    tenant: shortened(request.tenant || headers[TENANT_HEADER]),
    status,
  };
  logger.info(fields, "audit");
}

function shortened(text: string | string[] | undefined): string | undefined {
  return text?.toString().slice(0, TEXT_LENGTH_MAX) || undefined;
}

function parametersText(request: FastifyRequest): string {
  try {
    return [...requestParameters(request)]
      .filter(([name]) => name !== "form_token")
      .map(([name, value]) => `${name}=${value}`)
      .join("&");
  } catch (error) {
    return `(${errorMessage(error)})`;
  }
}
