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
import { parseAlternatives } from "../promql/syntax/alternatives.ts";
import { extraLabelsIn, extraLabelsOfWrite } from "./extra-labels.ts";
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
const HEADER_KEY = HEADER.toLowerCase();

/** It finds "extra", or one of its letters percent-encoded. Other requests are spared a second parse. */
const MAY_HAVE_FILTER = /extra|%(?:6[15]|7[248])/;

/** Parses a filter, within the limits on all of a request's. */
type Parse = (text: string, source: string) => Selectors;

export function enforceLabelPolicies(app: FastifyInstance, tenancy: TenancyOptions): void {
  app.decorateRequest("policy", undefined);
  // After the body, which may be a form with further filters.
  app.addHook("preValidation", (request, _reply, done) => {
    const { access, policy: use } = request.routeOptions.config;
    // A policy limits reads. A gateway may add its header to pushes too, and refusing them would lose samples.
    if (access === "write") return done(cannotLabel(request));
    if (access === "public" || request.is404) return done();
    const policy = policyOf(request, tenancy);
    if (policy.length === 0) return done();
    request.policy = policy;
    request.seesAll = false;
    done(use === undefined ? cannotFilter(request) : undefined);
  });
}

/** Also for a request that was refused before its policy was read. */
export function isRestricted({ policy, caller, headers }: FastifyRequest): boolean {
  return (policy ?? caller?.selectors ?? headers[HEADER_KEY]) !== undefined;
}

/** Each filter is an entry of its own, so nothing that a client adds can widen a gateway's. */
function policyOf(request: FastifyRequest, tenancy: TenancyOptions): LabelPolicy {
  const { caller, url, body, multipart, headers } = request;
  const mayHaveUrl = MAY_HAVE_FILTER.test(url);
  const mayHaveForm =
    multipart !== undefined ||
    (Buffer.isBuffer(body) && MAY_HAVE_FILTER.test(body.toString("latin1")));
  const own = caller?.selectors === undefined ? [] : [caller.selectors];
  if (!mayHaveUrl && !mayHaveForm && headers[HEADER_KEY] === undefined) return own;
  const limits = new MatcherLimits();
  const parse: Parse = (text, source) =>
    Array.from(
      parseAlternatives(text, (reason) => invalid(source, text, reason)),
      (matchers) => {
        limits.add(matchers);
        return matchers;
      },
    );
  return [
    ...own,
    ...headerLines(request).flatMap((line) => ofHeader(line, request, tenancy, parse)),
    ...(mayHaveUrl ? ofParameters(urlParameters(request), parse) : []),
    ...(mayHaveForm ? ofParameters(bodyParameters(request), parse) : []),
  ];
}

/** `request.headers` has them joined. */
function headerLines({ headers, raw: { rawHeaders } }: FastifyRequest): string[] {
  if (headers[HEADER_KEY] === undefined) return [];
  return rawHeaders.filter(
    (_, at) => at % 2 === 1 && rawHeaders[at - 1]?.toLowerCase() === HEADER_KEY,
  );
}

/** Mimir's form: `TENANT:SELECTOR`, percent-encoded, several with commas. As there, a tenant without a selector is not restricted. */
function ofHeader(
  line: string,
  request: FastifyRequest,
  tenancy: TenancyOptions,
  parse: Parse,
): LabelPolicy {
  // A proxy may join repeated headers with a comma and a space.
  const lists = Buffer.from(line, "latin1")
    .toString()
    .split(", ")
    .map((list) => list.split(",").map((entry) => headerEntry(entry.trim(), parse)));
  const named = new Set(lists.flat().map(({ tenant }) => tenant));
  const asked = askedTenants(request, tenancy) ?? [];
  const unnamed = asked.filter((name) => !named.has(name));
  // A misspelt tenant would otherwise lift the restriction, and so would one that `*` adds later.
  const isAny = request.headers[TENANT_HEADER] === ALL_TENANTS;
  if (unnamed.length > 0 && (isAny || unnamed.length === asked.length)) {
    const message = `${HEADER} has no selector for the tenant ${JSON.stringify(unnamed[0])}; "${unnamed[0]}:{}" permits all its series`;
    throw new OpError("forbidden", message);
  }
  return lists.flatMap((entries) =>
    Array.from(
      Map.groupBy(entries, ({ tenant }) => tenant),
      ([name, own]): Selectors => {
        const otherTenants: Matcher = { type: "!=", name: TENANT_LABEL, value: name };
        return [[otherTenants], ...joinedSelectors(own.flatMap(({ selectors }) => selectors))];
      },
    ),
  );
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

function headerEntry(entry: string, parse: Parse): { tenant: string; selectors: Selectors } {
  const colon = entry.indexOf(":");
  const form = "expected TENANT:SELECTOR, with the selector percent-encoded";
  if (colon < 1) throw invalid(HEADER, entry, form);
  let selector: string;
  try {
    selector = decodeURIComponent(entry.slice(colon + 1));
  } catch {
    throw invalid(HEADER, entry, form);
  }
  return { tenant: entry.slice(0, colon), selectors: parse(selector, `${HEADER} (${form})`) };
}

/** VictoriaMetrics' form: a series must pass each parameter. Its gateway sends empty ones to displace a client's. */
function ofParameters(parameters: URLSearchParams, parse: Parse): LabelPolicy {
  const labels = extraLabelsIn(parameters).map(
    ([name, value]): Matcher => ({ type: "=", name, value }),
  );
  const filters = ["extra_filters[]", "extra_filters"]
    .flatMap((name) => parameters.getAll(name))
    .filter((text) => text !== "")
    .map((text) => joinedSelectors(parse(text, "extra_filters[]")));
  return labels.length === 0 ? filters : [[labels], ...filters];
}

function cannotLabel(request: FastifyRequest): OpError | undefined {
  if (request.routeOptions.config.isPush === true || !extraLabelsOfWrite(request)) return undefined;
  const message =
    "this path stores series as they are, and cannot set extra_label on them: use remote write or OTLP";
  return new OpError("bad-data", message);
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
