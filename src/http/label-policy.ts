/** Finds a request's label policy, and keeps it from routes that have not declared how they apply one. */
import { Buffer } from "node:buffer";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import {
  joinedSelectors,
  type LabelPolicy,
  type Selectors,
  TENANT_LABEL,
} from "../model/label-policy.ts";
import { MatcherLimits } from "../model/matcher-limits.ts";
import type { Matcher } from "../model/matchers.ts";
import { parseAnySelector } from "../promql/syntax/series-selector.ts";
import { bodyParameters, requestParameters, urlParameters } from "./parameters.ts";
import { ALL_TENANTS, TENANT_HEADER, type TenancyOptions } from "./tenancy.ts";

/** "filters": the handler passes `request.policy` to every read. "no-series": it shows nothing that comes from series. */
export type PolicyUse = "filters" | "no-series";

declare module "fastify" {
  interface FastifyRequest {
    /** Undefined: the request may see all series of its tenants. Set before the handler runs. */
    policy: LabelPolicy | undefined;
  }
  interface FastifyContextConfig {
    /** Absent: the route refuses a request that has a label policy. */
    policy?: PolicyUse | undefined;
  }
}

const HEADER = "X-Prom-Label-Policy";

/** Parses a selector, within the limits on all of a request's. */
type Parse = (text: string, source: string) => Matcher[];

export function enforceLabelPolicies(app: FastifyInstance, tenancy: TenancyOptions): void {
  app.decorateRequest("policy", undefined);
  // After the body, which may be a form with further filters.
  app.addHook("preValidation", (request, _reply, done) => {
    const { access, policy: use } = request.routeOptions.config;
    // A policy limits reads. A gateway may add its header to pushes too, and refusing them would lose samples.
    if (access === "write" || access === "public" || request.is404) return done();
    const policy = policyOf(request, tenancy);
    if (policy.length === 0) return done();
    request.policy = policy;
    request.seesAll = false;
    done(use === undefined ? cannotFilter(request) : undefined);
  });
}

/** Also for a request that was refused before its policy was read. */
export function isRestricted({ policy, caller, headers }: FastifyRequest): boolean {
  return (policy ?? caller?.selectors ?? headers[HEADER.toLowerCase()]) !== undefined;
}

/** Each source is an entry of its own, so a client's form cannot widen what a gateway has put into the URL. */
function policyOf(request: FastifyRequest, tenancy: TenancyOptions): LabelPolicy {
  const limits = new MatcherLimits();
  const parse: Parse = (text, source) => {
    const matchers = parseAnySelector(text, (reason) => invalid(source, text, reason));
    limits.add(matchers);
    return matchers;
  };
  const { caller, url, body, multipart } = request;
  const mayHaveForm = multipart !== undefined || (Buffer.isBuffer(body) && body.includes("extra"));
  return [
    ...(caller?.selectors === undefined ? [] : [caller.selectors]),
    ...ofHeader(request, tenancy, parse),
    ...(url.includes("extra") ? ofParameters(urlParameters(request), parse) : []),
    ...(mayHaveForm ? ofParameters(bodyParameters(request), parse) : []),
  ];
}

/** Mimir's form: `TENANT:SELECTOR`, percent-encoded, several with commas. As there, a tenant without a selector is not restricted. */
function ofHeader(request: FastifyRequest, tenancy: TenancyOptions, parse: Parse): LabelPolicy {
  const header = request.headers[HEADER.toLowerCase()];
  if (header === undefined) return [];
  const entries = Buffer.from(String(header), "latin1")
    .toString()
    .split(",")
    .map((entry) => headerEntry(entry.trim(), parse));
  const byTenant = Map.groupBy(entries, (entry) => entry.tenant);
  const asked = askedTenants(request, tenancy) ?? [];
  const unnamed = asked.filter((name) => !byTenant.has(name));
  // A misspelt tenant would otherwise lift the restriction, and so would one that `*` adds later.
  const isAny = request.headers[TENANT_HEADER] === ALL_TENANTS;
  if (unnamed.length > 0 && (isAny || unnamed.length === asked.length)) {
    const message = `${HEADER} has no selector for the tenant ${JSON.stringify(unnamed[0])}; "${unnamed[0]}:{}" permits all its series`;
    throw new OpError("forbidden", message);
  }
  return Array.from(byTenant, ([name, own]): Selectors => {
    const otherTenants: Matcher = { type: "!=", name: TENANT_LABEL, value: name };
    return [[otherTenants], ...joinedSelectors(own.map(({ matchers }) => matchers))];
  });
}

/** Undefined: it is a page on which the user has yet to choose a tenant. */
function askedTenants(
  request: FastifyRequest,
  { multitenancyEnabled, noAuthTenant }: TenancyOptions,
): readonly string[] | undefined {
  if (!multitenancyEnabled) return [noAuthTenant];
  if (request.tenant !== "") return request.tenant.split("|");
  const chosen = requestParameters(request).get("tenant");
  return request.namedTenants ?? (chosen ? [chosen] : undefined);
}

function headerEntry(entry: string, parse: Parse): { tenant: string; matchers: Matcher[] } {
  const colon = entry.indexOf(":");
  const form = "expected TENANT:SELECTOR, with the selector percent-encoded";
  if (colon < 1) throw invalid(HEADER, entry, form);
  let selector: string;
  try {
    selector = decodeURIComponent(entry.slice(colon + 1));
  } catch {
    throw invalid(HEADER, entry, form);
  }
  return { tenant: entry.slice(0, colon), matchers: parse(selector, `${HEADER} (${form})`) };
}

/** VictoriaMetrics' form: every `extra_label`, and one of the `extra_filters[]`. Its gateway sends empty ones to displace a client's. */
function ofParameters(parameters: URLSearchParams, parse: Parse): LabelPolicy {
  const given = (name: string): string[] => parameters.getAll(name).filter((text) => text !== "");
  const labels = given("extra_label").map((pair): Matcher => {
    const equals = pair.indexOf("=");
    if (equals < 1) throw invalid("extra_label", pair, "expected NAME=VALUE");
    return { type: "=", name: pair.slice(0, equals), value: pair.slice(equals + 1) };
  });
  const filters = given("extra_filters[]")
    .concat(given("extra_filters"))
    .map((text) => parse(text, "extra_filters[]"));
  return [labels.length === 0 ? [] : [labels], joinedSelectors(filters)].filter(
    (entry) => entry.length > 0,
  );
}

function invalid(source: string, text: string, reason: string): OpError {
  const message = `invalid ${source}: ${JSON.stringify(text.slice(0, 200))}: ${reason}`;
  return new OpError("bad-data", message);
}

function cannotFilter({ caller }: FastifyRequest): OpError {
  const source =
    caller?.selectors === undefined
      ? `the request has ${HEADER}, extra_label or extra_filters[]`
      : `the credential "${caller.name}" has selectors`;
  return new OpError("forbidden", `this path cannot be limited to some series, and ${source}`);
}
