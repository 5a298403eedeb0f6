/**
 * Requests that match no route. The registered routes are searched for one that has the path but another method (405)
 * or nearly the path (404 with a hint). Only misses pay for the search.
 */
import { distance } from "fastest-levenshtein";
import type { FastifyReply, FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import { pathOf } from "./parameters.ts";
import { peerAdvice } from "./peer-paths.ts";

const HINT_DISTANCE_MAX = 4;

interface KnownPath {
  readonly pattern: string;
  readonly expression: RegExp;
  readonly methods: Set<string>;
}

export class KnownPaths {
  readonly #paths = new Map<string, KnownPath>();
  readonly #pathPrefix: string;

  constructor(pathPrefix: string) {
    this.#pathPrefix = pathPrefix;
  }

  add(pattern: string, methods: readonly string[]): void {
    let path = this.#paths.get(pattern);
    if (path === undefined) {
      path = { pattern, expression: expressionOf(pattern), methods: new Set() };
      this.#paths.set(pattern, path);
    }
    for (const method of methods) path.methods.add(method);
  }

  /** Sorted; empty if the path is unknown. */
  methodsOf(path: string): string[] {
    const methods = new Set<string>();
    for (const known of this.#paths.values()) {
      if (!known.expression.test(path)) continue;
      for (const method of known.methods) methods.add(method);
    }
    return [...methods].sort();
  }

  nearest(path: string): string | undefined {
    // A client that was set up for Prometheus leaves out the prefix, or a part of it.
    const apiPath = path.slice(Math.max(0, path.search(/\/api\/v1\/|\/federate$|\/-\//)));
    for (const { pattern } of this.#paths.values()) {
      const prefix = /^(.+?)\/api\/v1\/query$/.exec(pattern)?.[1];
      if (prefix !== undefined && apiPath !== "/" && this.methodsOf(prefix + apiPath).length > 0) {
        return prefix + apiPath;
      }
    }
    let best: string | undefined;
    let bestDistance = HINT_DISTANCE_MAX + 1;
    for (const { pattern } of this.#paths.values()) {
      const found = distance(path, pattern);
      if (found < bestDistance) [best, bestDistance] = [pattern, found];
    }
    return best;
  }

  /** Fastify's not-found handler. */
  refuse(request: FastifyRequest, reply: FastifyReply): never {
    const path = pathOf(request.url);
    const methods = this.methodsOf(path);
    if (methods.length > 0) {
      reply.header("allow", methods.join(", "));
      throw new OpError(
        "method-not-allowed",
        `${request.method} is not allowed on ${shown(path)}, use ${methods.join(", ")}`,
      );
    }
    const advice = path.length < 200 ? this.#adviceFor(path) : undefined;
    throw new OpError(
      "not-found",
      `no such path: ${shown(path)}; ${advice ?? `the page ${this.#pathPrefix}/status lists the paths`}`,
    );
  }

  #adviceFor(path: string): string | undefined {
    const isServed = (own: string): boolean => this.methodsOf(own).length > 0;
    const ofPeer = peerAdvice(path, { pathPrefix: this.#pathPrefix, isServed });
    if (ofPeer !== undefined) return ofPeer;
    const hint = this.nearest(path);
    return hint === undefined ? undefined : `did you mean ${hint}?`;
  }
}

function shown(path: string): string {
  return path.length < 200 ? path : `${path.slice(0, 200)}…`;
}

/** `/label/:name/values` matches one segment for `:name`; `*` matches the rest. */
function expressionOf(pattern: string): RegExp {
  const source = pattern
    .split("/")
    .map((segment) => {
      if (segment.startsWith(":")) return "[^/]+";
      return segment.replace(/[.+?^${}()|[\]\\]/g, "\\$&").replace(/\*/g, ".*");
    })
    .join("/");
  return new RegExp(`^${source}$`);
}
