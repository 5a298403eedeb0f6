/**
 * Checks secret, protocol version, cluster and epoch before a request's body is read. The secret
 * comes first, so that an unauthenticated peer learns nothing else.
 */
import { timingSafeEqual } from "node:crypto";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { OpError } from "../../base/errors.ts";
import { isBrowser } from "../../http/foreign-host.ts";
import { parseTenant, parseTenants } from "../../http/tenancy.ts";
import { epochMismatch } from "../epoch.ts";
import type { ClearText, RpcServerOptions } from "./options.ts";
import type { Socket } from "./outbox.ts";
import {
  CLUSTER_HEADER,
  clusterValue,
  EPOCH_HEADER,
  PROTOCOL_VERSION,
  SECRET_HEADER,
  secretValue,
} from "./protocol.ts";

export class Admission {
  readonly #clusterValue: string;
  readonly #accepted: readonly string[];
  readonly #secrets: readonly SecretCheck[] | undefined;
  readonly #epochMs: () => number | undefined;
  readonly #needsKey: boolean;
  readonly #clearText: ClearText | undefined;
  /** The connections that may do without the key. */
  readonly #excepted = new WeakSet<Socket>();

  /** `epochMs`: the local ingester's registration epoch, once it is in the ring. */
  constructor(
    {
      clusterLabel,
      otherLabels = [],
      secret,
      otherSecrets = [],
      keys = [],
      clearText,
    }: RpcServerOptions,
    epochMs: () => number | undefined,
  ) {
    this.#epochMs = epochMs;
    this.#clusterValue = clusterValue(clusterLabel);
    this.#accepted = [clusterLabel, ...otherLabels].map(clusterValue);
    const secrets = [secret, ...otherSecrets];
    this.#secrets = secrets.includes("")
      ? undefined
      : secrets.map((one) => new SecretCheck(secretValue(one)));
    this.#needsKey = keys.length > 0 && this.#secrets !== undefined;
    this.#clearText = clearText;
  }

  /** Calls `proceed` when `refusal` can decide. Only the right secret in clear text makes it wait. */
  whenDecidable({ socket, headers }: IncomingMessage, proceed: () => void): void {
    const clearText = this.#clearText;
    if (clearText === undefined || !this.#lacksKey(socket) || this.#secretRefusal(headers)) {
      proceed();
      return;
    }
    void clearText.isNeeded().then((isNeeded) => {
      if (isNeeded && !this.#excepted.has(socket)) {
        this.#excepted.add(socket);
        clearText.closeWhenUnneeded(socket);
      }
      if (!socket.destroyed) proceed();
    });
  }

  /** Undefined if the call is admitted. */
  refusal({ url = "", headers, socket }: IncomingMessage): OpError | undefined {
    return (
      this.#secretRefusal(headers) ??
      this.#clearTextRefusal(socket) ??
      versionRefusal(url) ??
      this.#clusterRefusal(headers) ??
      this.#epochRefusal(headers)
    );
  }

  #lacksKey(socket: Socket): boolean {
    return this.#needsKey && !("encrypted" in socket) && !this.#excepted.has(socket);
  }

  #clearTextRefusal(socket: Socket): OpError | undefined {
    if (!this.#lacksKey(socket)) return undefined;
    return new OpError(
      "rpc-unauthorized",
      "the call is not encrypted with the secret, and gossip knows no running member of release 0.5.0",
    );
  }

  #epochRefusal(headers: IncomingHttpHeaders): OpError | undefined {
    const sent = headers[EPOCH_HEADER];
    return sent === undefined ? undefined : epochMismatch(Number(sent), this.#epochMs());
  }

  #secretRefusal(headers: IncomingHttpHeaders): OpError | undefined {
    if (this.#secrets === undefined) return browserRefusal(headers);
    const sent = headers[SECRET_HEADER];
    if (sent !== undefined && this.#secrets.some((one) => one.is(sent))) return undefined;
    const what = sent === undefined ? "the call has no secret" : "the secret is wrong";
    return new OpError(
      "rpc-unauthorized",
      `${what}: -cluster.secret, or -server.rpc-secret, must be the same on all members`,
    );
  }

  #clusterRefusal(headers: IncomingHttpHeaders): OpError | undefined {
    const sent = String(headers[CLUSTER_HEADER] ?? "");
    if (this.#accepted.includes(sent)) return undefined;
    return new OpError(
      "rpc-wrong-cluster",
      `the caller belongs to cluster ${labelOf(sent)} and this member to ${labelOf(this.#clusterValue)}: see -memberlist.cluster-label`,
    );
  }
}

/** The caller has already enforced the limit on the number of tenants. */
export function tenantOf(text: string | undefined, mayBeSeveral = false): string | OpError {
  const parsed = mayBeSeveral ? parseTenants(text, 0) : parseTenant(text);
  // As it was sent: "a|a" is federated, and "a" is not.
  if (parsed.kind === "tenant") return text ?? parsed.tenant;
  if (parsed.kind === "missing") return new OpError("no-org-id", "no org id");
  return new OpError("invalid-tenant", parsed.message);
}

/** Quoted and truncated for an error message, since the value is untrusted. */
function labelOf(value: string): string {
  const short = value.slice(0, 200);
  try {
    return JSON.stringify(decodeURIComponent(short));
  } catch {
    return JSON.stringify(short);
  }
}

/** A site that points its name at this machine reaches a port on loopback, and may set any header of ours. */
function browserRefusal(headers: IncomingHttpHeaders): OpError | undefined {
  if (!isBrowser(headers)) return undefined;
  return new OpError(
    "rpc-unauthorized",
    "this port is for members, not for browsers; the pages are on -server.http-listen-port",
  );
}

function versionRefusal(path: string): OpError | undefined {
  const version = /^\/rpc\/v(\d{1,9})\//.exec(path)?.[1];
  if (version === undefined || Number(version) === PROTOCOL_VERSION) return undefined;
  return new OpError(
    "rpc-wrong-version",
    `the caller uses RPC protocol version ${version}, but this member uses version ${PROTOCOL_VERSION}`,
  );
}

/** Constant-time comparison. */
class SecretCheck {
  readonly #expected: Buffer;
  readonly #sent: Buffer;

  constructor(expected: string) {
    this.#expected = Buffer.from(expected, "latin1");
    this.#sent = Buffer.alloc(this.#expected.length);
  }

  is(sent: string): boolean {
    this.#sent.fill(0);
    this.#sent.write(sent, "latin1");
    return timingSafeEqual(this.#sent, this.#expected) && sent.length === this.#expected.length;
  }
}
