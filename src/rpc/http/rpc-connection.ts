/**
 * The HTTP client for one peer: a bounded pool of keep-alive connections, one call at a time on
 * each. It uses undici's `dispatch`, which avoids the CPU cost of its promises and streams.
 */

import { createRequire } from "node:module";
import type { buildConnector, Dispatcher, Pool } from "undici";
import type { Clock, Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { type Admit, retryForMemory } from "../../base/retry-for-memory.ts";
import type { RequestBudget } from "../../base/work.ts";
import { TENANT_HEADER } from "../../http/tenancy.ts";
import { SeriesSetReceiver } from "../../storage/series-set-frame.ts";
import { expectedServer } from "../../sys/tls-name.ts";
import { abortReason } from "./abort-reason.ts";
import { type DialOptions, dial, dialOptions } from "./dial.ts";
import type { RpcClientOptions } from "./options.ts";
import {
  malformedResponse,
  type Peer,
  responseTooLarge,
  timedOut,
  unreachable,
  WAITING_FOR_MEMORY,
} from "./peer-error.ts";
import { memberHeaders, PREAMBLE_HEADER, RING_HEADER } from "./protocol.ts";

const require = createRequire(import.meta.url);

/** The limit for error responses. */
const FAILURE_SIZE_MAX_BYTES = 1024 * 1024;
/** For servers that do not say how long they keep a connection. */
const KEEP_ALIVE_MS = 10_000;
/** Concatenating a larger response at its end would stall the thread. */
const JOINED_BYTES_MAX = 2 ** 20;

export interface OutgoingCall {
  readonly path: string;
  /** "": the call is for no tenant. */
  readonly tenant: string;
  readonly body: Uint8Array | string;
  readonly timeoutMs: number;
  /** The limit for a 2xx response. */
  readonly responseMaxBytes: number;
  /** The response is a series set frame. */
  readonly expectsSeries?: boolean;
  readonly signal?: AbortSignal | undefined;
  /**
   * Reserves memory for the response. If that has to wait the call is repeated, so it must be a
   * read.
   */
  readonly budget?: RequestBudget | undefined;
}

export interface BytesResponse {
  readonly kind: "bytes";
  readonly status: number;
  readonly body: Buffer;
  /** JSON that came before the body. */
  readonly preamble?: Buffer;
}

/** `preambleBytes`: the preamble's length according to the peer. */
export function bytesResponse(status: number, bytes: Buffer, preambleBytes: number): BytesResponse {
  if (!(preambleBytes > 0)) return { kind: "bytes", status, body: bytes };
  const preamble = bytes.subarray(0, preambleBytes);
  return { kind: "bytes", status, body: bytes.subarray(preamble.length), preamble };
}

export type RpcResponse =
  | BytesResponse
  /** Complete, but not yet validated. */
  | {
      readonly kind: "series";
      readonly receiver: SeriesSetReceiver;
      /** JSON that came before the frame. */
      readonly preamble: Buffer;
    };

export class RpcConnection {
  readonly peer: Peer;
  readonly #clock: Clock;
  /** An OpError, returned by every call, if the peer's address is invalid. */
  readonly #pool: Pool | OpError;
  readonly #options: RpcClientOptions;
  #closed: Promise<void> | undefined;
  #callCount = 0;
  /** Ends the handshakes in progress. */
  #dials: AbortController | undefined;

  constructor(peer: Peer, options: RpcClientOptions, clock: Clock) {
    this.peer = peer;
    this.#clock = clock;
    this.#options = options;
    const withKey = dialOptions(options);
    this.#pool = openPool(peer, options, withKey && this.#connector(withKey));
  }

  /**
   * Resolves for a response of any status. Rejects with an OpError if there is none, or on abort.
   */
  call(call: OutgoingCall): Promise<RpcResponse> {
    return retryForMemory(call.budget, (admit) => this.#dispatch(call, admit));
  }

  #connector(options: DialOptions): buildConnector.connector {
    return (_target, done) => {
      const signal =
        this.#callCount === 0
          ? AbortSignal.abort()
          : (this.#dials ??= new AbortController()).signal;
      dial(this.peer, options, this.#clock, signal).then(
        (socket) => done(null, socket),
        (error: Error) => done(error, null),
      );
    };
  }

  /** undici keeps a call that has failed until it has a connection, so a frozen peer's handshake would delay `close`. */
  readonly #onSettled = (): void => {
    if (--this.#callCount > 0) return;
    this.#dials?.abort();
    this.#dials = undefined;
  };

  #dispatch(call: OutgoingCall, admit: Admit): Promise<RpcResponse> {
    const { path, tenant, body, signal } = call;
    const pool = this.#pool;
    if (pool instanceof OpError) return Promise.reject(pool);
    if (signal?.aborted === true) return Promise.reject(abortReason(signal));
    return new Promise((resolve, reject) => {
      const waiter = { admit, resolve, reject, onSettled: this.#onSettled };
      this.#callCount++;
      const pending = new PendingCall(this.peer, call, this.#clock, waiter);
      const headers =
        tenant === ""
          ? [...Object.entries(memberHeaders(this.#options, this.peer.epochMs)).flat()]
          : [
              ...Object.entries(memberHeaders(this.#options, this.peer.epochMs)).flat(),
              TENANT_HEADER,
              tenant,
            ];
      pool.dispatch({ path, method: "POST", headers, body }, pending);
    });
  }

  /** Calls in flight may finish. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#pool instanceof OpError ? Promise.resolve() : this.#pool.close();
    return this.#closed;
  }

  /** Closes immediately; calls in flight fail with the error. */
  abandon(error: OpError): void {
    if (this.#pool instanceof OpError) return;
    const destroyed = this.#pool.destroy(error);
    this.#closed ??= destroyed;
  }
}

function openPool(
  peer: Peer,
  options: RpcClientOptions,
  connector: buildConnector.connector | undefined,
): Pool | OpError {
  const { tls } = options;
  // Loaded lazily: single-process mode never needs it.
  const { Pool, buildConnector } = require("undici") as typeof import("undici");
  try {
    return new Pool(`${tls === undefined ? "http" : "https"}://${peer.address}`, {
      connections: options.connectionsMax,
      pipelining: 1,
      keepAliveTimeout: KEEP_ALIVE_MS,
      // The call's own timeout is the only one.
      headersTimeout: 0,
      bodyTimeout: 0,
      // Built for each connection, with the certificates of that moment.
      connect:
        connector ??
        ((target, done) =>
          buildConnector({
            timeout: options.connectTimeoutMs,
            allowH2: false,
            ...(tls?.ca === undefined ? {} : { ca: tls.ca }),
            ...(tls?.cert === undefined ? {} : { cert: tls.cert }),
            ...(tls?.key === undefined ? {} : { key: tls.key }),
            ...expectedServer(tls?.serverName),
          })(target, done)),
    });
  } catch (error) {
    return unreachable(peer, error);
  }
}

interface Waiter {
  readonly admit: Admit;
  readonly resolve: (response: RpcResponse) => void;
  readonly reject: (error: OpError) => void;
  readonly onSettled: () => void;
}

class PendingCall implements Dispatcher.DispatchHandler {
  readonly #peer: Peer;
  readonly #call: OutgoingCall;
  readonly #waiter: Waiter;
  readonly #timer: Timer;
  readonly #onAbort: () => void;
  #controller: Dispatcher.DispatchController | undefined;
  #failure: OpError | undefined;
  #isSettled = false;
  #status = 0;
  #sizeBytes = 0;
  #chunks: Buffer[] = [];
  #whole: Buffer | undefined;
  #receiver: SeriesSetReceiver | undefined;
  #preambleBytes = 0;
  #preambleBytesLeft = 0;

  constructor(peer: Peer, call: OutgoingCall, clock: Clock, waiter: Waiter) {
    this.#peer = peer;
    this.#call = call;
    this.#waiter = waiter;
    const { timeoutMs, signal } = call;
    this.#timer = clock.after(timeoutMs, () => this.#fail(timedOut(peer, timeoutMs)));
    this.#onAbort = () => {
      if (signal !== undefined) this.#fail(abortReason(signal));
    };
    signal?.addEventListener("abort", this.#onAbort);
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller;
    // It failed while it waited for a connection.
    if (this.#failure !== undefined) controller.abort(this.#failure);
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Record<string, string | string[] | undefined>,
  ): void {
    this.#status = status;
    if (status === 200) this.#peer.onRingDigest?.(headers[RING_HEADER]?.toString());
    this.#preambleBytes = Number(headers[PREAMBLE_HEADER] ?? 0) || 0;
    const announced = headers["content-length"];
    if (announced === undefined) return;
    const sizeBytes = Number(announced);
    const limitBytes = this.#limitBytes;
    if (!(sizeBytes <= limitBytes)) {
      this.#fail(responseTooLarge(this.#peer, limitBytes, sizeBytes));
    } else if (status === 200 && !this.#waiter.admit(sizeBytes)) {
      this.#fail(WAITING_FOR_MEMORY);
    } else if (status === 200 && this.#call.expectsSeries === true) {
      this.#preambleBytesLeft = Math.min(this.#preambleBytes, sizeBytes);
      this.#receiver = new SeriesSetReceiver(sizeBytes - this.#preambleBytesLeft);
    } else if (sizeBytes > JOINED_BYTES_MAX) {
      this.#whole = Buffer.allocUnsafeSlow(sizeBytes);
    }
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    if (this.#failure !== undefined) return;
    this.#sizeBytes += chunk.length;
    const limitBytes = this.#limitBytes;
    if (this.#sizeBytes > limitBytes) {
      this.#fail(responseTooLarge(this.#peer, limitBytes, undefined));
    } else if (this.#receiver !== undefined) {
      // The preamble is buffered like any other body.
      const preamble = chunk.subarray(0, this.#preambleBytesLeft);
      this.#preambleBytesLeft -= preamble.length;
      if (preamble.length > 0) this.#chunks.push(preamble);
      this.#receiver.append(chunk.subarray(preamble.length));
    } else if (this.#whole !== undefined) {
      chunk.copy(this.#whole, this.#sizeBytes - chunk.length);
    } else {
      this.#chunks.push(chunk);
    }
  }

  onResponseEnd(): void {
    if (!this.#settle()) return;
    const receiver = this.#receiver;
    if (receiver !== undefined) {
      this.#waiter.resolve({ kind: "series", receiver, preamble: Buffer.concat(this.#chunks) });
    } else if (this.#status === 200 && this.#call.expectsSeries === true) {
      this.#waiter.reject(malformedResponse(this.#peer, "the response has no Content-Length"));
    } else {
      const only =
        this.#chunks.length === 1 ? this.#chunks[0] : this.#whole?.subarray(0, this.#sizeBytes);
      const bytes = only ?? Buffer.concat(this.#chunks);
      this.#waiter.resolve(bytesResponse(this.#status, bytes, this.#preambleBytes));
    }
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    if (!this.#settle()) return;
    this.#waiter.reject(unreachable(this.#peer, error));
  }

  get #limitBytes(): number {
    return this.#status < 300 ? this.#call.responseMaxBytes : FAILURE_SIZE_MAX_BYTES;
  }

  /** Fails the call and closes its connection, so that the peer notices. */
  #fail(failure: OpError): void {
    if (!this.#settle()) return;
    this.#failure = failure;
    this.#chunks = [];
    this.#whole = this.#receiver = undefined;
    this.#waiter.reject(failure);
    this.#controller?.abort(failure);
  }

  /** False if the call is already settled. */
  #settle(): boolean {
    if (this.#isSettled) return false;
    this.#isSettled = true;
    this.#timer.cancel();
    this.#waiter.onSettled();
    this.#call.signal?.removeEventListener("abort", this.#onAbort);
    return true;
  }
}
