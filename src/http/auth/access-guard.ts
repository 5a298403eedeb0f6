/** Lets a request in if its credential has the scope and the tenants that the route asks for. */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { secondText } from "../../base/time-text.ts";
import { ACCESS_RULES, type AccessRule } from "../access.ts";
import type { AuthMetrics } from "../metrics.ts";
import { parseNamedTenant, TENANT_HEADER, type TenancyOptions } from "../tenancy.ts";
import { Authenticator, type Holder, type Identity } from "./authenticator.ts";
import {
  ALL_TENANTS,
  type Caller,
  type Credential,
  credentialsDigest,
  isOperator,
  parseCredentials,
} from "./credentials-file.ts";
import { remainingCredentials } from "./faulty-file.ts";

type Done = (error?: Error) => void;

/** Log lines are written synchronously: a flood of wrong passwords gets one line per period. */
const WRONG_LOG_PERIOD_MS = 10_000;
/** A credential is in use for this long after a request. */
const IN_USE_MS = 3_600_000;
const CHALLENGES = ['Basic realm="Muninn", charset="UTF-8"', 'Bearer realm="Muninn"'];

export interface AccessGuardDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: AuthMetrics;
}

export class AccessGuard {
  readonly #tenancy: TenancyOptions;
  readonly #deps: AccessGuardDependencies;
  readonly #authenticator: Authenticator;
  /** When each credential with an expiry was last used, since the file was loaded. */
  readonly #usedMs = new Map<Holder, number>();
  #lastGood: readonly Credential[] = [];
  #inForce: readonly Credential[] = [];
  #isFileFaulty = false;
  #wrongLoggedMs = Number.NEGATIVE_INFINITY;
  #wrongCount = 0;

  /** Lets nobody in before `load`. */
  constructor(tenancy: TenancyOptions, deps: AccessGuardDependencies) {
    this.#tenancy = tenancy;
    this.#deps = deps;
    this.#authenticator = new Authenticator(deps.clock);
    deps.metrics.reportExpiries(() => this.#expiriesInUse());
  }

  /** Takes the text of the credentials file, and returns its digest. Throws, and changes nothing, if it is invalid. */
  load(text: string): string {
    const credentials = parseCredentials(text);
    this.#authenticator.replace(credentials);
    this.#usedMs.clear();
    this.#lastGood = credentials;
    this.#inForce = credentials;
    this.#isFileFaulty = false;
    return credentialsDigest(credentials);
  }

  /** Takes a text that `load` has refused, and applies what it takes away, until the next `load`. */
  narrow(text: string): void {
    this.#inForce = remainingCredentials(this.#lastGood, this.#inForce, text);
    this.#authenticator.replace(this.#inForce);
    this.#isFileFaulty = true;
  }

  /** The first expiry of each name. A token that its client has replaced may expire unnoticed. */
  #expiriesInUse(): Map<string, number> {
    const nowMs = this.#deps.clock.nowMs();
    const expiries = new Map<string, number>();
    for (const [{ name, expiresMs }, usedMs] of this.#usedMs) {
      if (nowMs - usedMs < IN_USE_MS)
        expiries.set(name, Math.min(expiresMs, expiries.get(name) ?? Infinity));
    }
    return expiries;
  }

  /** An onRequest hook. Sets `request.caller`. */
  admit(request: FastifyRequest, reply: FastifyReply, done: Done): void {
    if (request.routeOptions.config.access === "public") return done();
    const identity = this.#authenticator.identify(request.headers.authorization);
    if (!(identity instanceof Promise)) return done(this.#refusal(identity, request, reply));
    identity.then((found) => {
      // Later hooks reserve room until the response closes, which must not have happened yet.
      if (reply.raw.closed) done(new OpError("body-incomplete", "the client disconnected"));
      else done(this.#refusal(found, request, reply));
    }, done);
  }

  #refusal(identity: Identity, request: FastifyRequest, reply: FastifyReply): OpError | undefined {
    const { failures } = this.#deps.metrics;
    if (this.#isFileFaulty && this.#awaitsRepair(identity, request)) {
      failures.inc({ reason: "file" });
      const text =
        "the server's auth.credentials_file has a fault, so this credential cannot be checked; try again when it is repaired. The log and /status name the fault";
      return new OpError("credentials-file-faulty", text);
    }
    if (typeof identity === "object") {
      if (this.#hasExpired(identity)) {
        failures.inc({ reason: "expired" });
        this.#nameTenantOfPush(identity, request);
        void reply.header("www-authenticate", CHALLENGES);
        const text = `the credential "${identity.name}" expired at ${secondText(identity.expiresMs)}`;
        return new OpError("unauthenticated", text);
      }
      request.caller = identity;
      const reason = this.#whyForbidden(identity, request);
      if (reason === undefined) return undefined;
      failures.inc({ reason: "forbidden" });
      return new OpError("forbidden", reason);
    }
    failures.inc({ reason: identity });
    if (identity === "busy") {
      const text = "too many password checks are queued; try again";
      return new OpError("authentication-busy", text, { retryAfterSeconds: 1 });
    }
    if (identity === "wrong") this.#logWrong(request);
    void reply.header("www-authenticate", CHALLENGES);
    return new OpError(
      "unauthenticated",
      identity === "wrong"
        ? "the token, or the user name and password, is wrong"
        : "a credential is needed: send a bearer token, or a user name and password",
    );
  }

  /** A sender drops its samples after a 4xx, and the fault may be all that is wrong with its credential. */
  #awaitsRepair(identity: Identity, request: FastifyRequest): boolean {
    const { access, showsHealth } = request.routeOptions.config;
    if (typeof identity !== "object") return identity === "wrong" && access === "write";
    if (access === "write") return this.#whyForbidden(identity, request) !== undefined;
    return identity.isInDoubt === true && showsHealth !== true;
  }

  /** A team must find the push among its rejections, because its sender drops the samples. */
  #nameTenantOfPush(caller: Caller, request: FastifyRequest): void {
    if (request.routeOptions.config.isPush !== true) return;
    if (this.#whyForbidden(caller, request) !== undefined) return;
    const { multitenancyEnabled, noAuthTenant } = this.#tenancy;
    const named = parseNamedTenant(request.headers[TENANT_HEADER]?.toString());
    if (!multitenancyEnabled) request.tenant = noAuthTenant;
    else if (named.kind === "tenant") request.tenant = named.tenant;
  }

  /** Also notes the use. */
  #hasExpired(holder: Holder): boolean {
    if (holder.expiresMs === Infinity) return false;
    const nowMs = this.#deps.clock.nowMs();
    this.#usedMs.set(holder, nowMs);
    return nowMs >= holder.expiresMs;
  }

  #whyForbidden(caller: Caller, request: FastifyRequest): string | undefined {
    if (request.is404) return undefined;
    const { access } = request.routeOptions.config;
    if (access === undefined || access === "public") return "this route declares no scope";
    const { scopes, tenants }: AccessRule = ACCESS_RULES[access];
    if (tenants === "own" && isOperator(caller)) return undefined;
    if (!scopes.some((scope) => caller.scopes.has(scope))) {
      return `the credential "${caller.name}" lacks the scope ${scopes.join(" or ")}`;
    }
    if (tenants === "none" || caller.tenants.has(ALL_TENANTS)) return undefined;
    if (tenants === "all") {
      return `this path concerns all tenants, and the credential "${caller.name}" is not for "${ALL_TENANTS}"`;
    }
    const foreign = this.#tenantsOf(caller, request).find((name) => !caller.tenants.has(name));
    if (foreign === undefined) return undefined;
    return `the credential "${caller.name}" is not for the tenant ${JSON.stringify(foreign.slice(0, 150))}`;
  }

  /** A credential for one tenant need not name it: the header is filled in for the route. */
  #tenantsOf({ tenants }: Caller, { headers, routeOptions }: FastifyRequest): string[] {
    if (!this.#tenancy.multitenancyEnabled) return [this.#tenancy.noAuthTenant];
    const named = headers[TENANT_HEADER]?.toString() ?? "";
    // The route replaces it by the credential's tenants, or refuses it.
    if (named === ALL_TENANTS && routeOptions.config.access === "read") return [];
    if (named !== "") return named.split("|");
    if (tenants.size === 1) [headers[TENANT_HEADER]] = tenants;
    return [];
  }

  #logWrong(request: FastifyRequest): void {
    const { clock, logger } = this.#deps;
    this.#wrongCount++;
    if (clock.monotonicMs() - this.#wrongLoggedMs < WRONG_LOG_PERIOD_MS) return;
    const fields = {
      count: this.#wrongCount,
      address: request.ip,
      route: request.routeOptions.url,
    };
    logger.warn(fields, "requests with a wrong credential");
    this.#wrongLoggedMs = clock.monotonicMs();
    this.#wrongCount = 0;
  }
}
