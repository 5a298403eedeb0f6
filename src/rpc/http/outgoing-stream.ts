/**
 * Client's side of streams of calls to one path of one member. A connection is opened when a call needs one. Streams save what HTTP costs for
 * each push and query (docs/internals/decisions/0014-streams-of-pushes.md, 0018-small-queries.md).
 */

import type { ClientRequest, IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import type { Clock, Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { Admit } from "../../base/retry-for-memory.ts";
import { request as httpRequest } from "../../sys/node-http.ts";
import { expectedServer } from "../../sys/tls-name.ts";
import { abortReason } from "./abort-reason.ts";
import { CONNECT_TIMEOUT, dial, dialOptions } from "./dial.ts";
import type { RpcClientOptions } from "./options.ts";
import { Outbox, type Socket } from "./outbox.ts";
import {
  malformedResponse,
  type Peer,
  responseTooLarge,
  timedOut,
  unreachable,
  WAITING_FOR_MEMORY,
} from "./peer-error.ts";
import { GOING_AWAY, memberHeaders, STREAM_PROTOCOL } from "./protocol.ts";
import { failureOf } from "./responses.ts";
import { type BytesResponse, bytesResponse } from "./rpc-connection.ts";
import { MessageReader, messageHeader, type StreamMessage } from "./stream-message.ts";

/** What says why a stream is refused. */
const REFUSAL_MAX_BYTES = 1024 * 1024;
const CALL_NUMBER_MAX = 0xffffffff;

export interface StreamOptions {
  readonly path: string;
  /** From a call to the last byte of its answer. */
  readonly timeoutMs: number;
  readonly responseMaxBytes: number;
  /**
   * False: all calls share a stream, and one that is given up is carried out all the same.
   * True: a call has a stream to itself while it is under way. A long answer then holds up no other one, and a call that is given up ends
   * on the other side too, with its connection. The caller limits how many there are.
   */
  readonly isExclusive: boolean;
}

type Options = RpcClientOptions & StreamOptions;

interface PendingCall {
  readonly sentMs: number;
  readonly resolve: (response: BytesResponse) => void;
  readonly reject: (error: OpError) => void;
  readonly signal: AbortSignal | undefined;
  readonly onAbort: () => void;
  readonly admit: Admit | undefined;
}

interface WaitingCall {
  readonly call: number;
  readonly header: Uint8Array;
  readonly body: Uint8Array;
}

/** Opens streams as they are needed. */
export class OutgoingStreams {
  readonly #peer: Peer;
  readonly #options: Options;
  readonly #clock: Clock;
  readonly #open = new Set<OutgoingStream>();
  #isClosed = false;

  constructor(peer: Peer, options: Options, clock: Clock) {
    this.#peer = peer;
    this.#options = options;
    this.#clock = clock;
  }

  /** Rejects with an OpError if there is no answer, or `signal` fires; an answer of any status is a value. `admit`: on exclusive streams only. */
  call(
    tenant: string,
    body: Uint8Array,
    signal?: AbortSignal,
    admit?: Admit,
  ): Promise<BytesResponse> {
    if (signal?.aborted === true) return Promise.reject(abortReason(signal));
    const stream = this.#stream();
    if (stream instanceof OpError) return Promise.reject(stream);
    return stream.call(tenant, body, signal, admit);
  }

  /** Calls under way may finish. May be called again. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#open].map((stream) => stream.finish()));
  }

  /** Calls under way fail with the error. */
  abandon(error: OpError): void {
    for (const stream of this.#open) stream.end(error);
  }

  #stream(): OutgoingStream | OpError {
    if (this.#isClosed) return unreachable(this.#peer, CLOSED);
    // The oldest first, so that those beyond what is needed fall idle.
    for (const stream of this.#open) if (stream.takesCalls) return stream;
    try {
      const ended = new AbortController();
      const opened = this.#newRequest(ended.signal);
      const stream = new OutgoingStream(this.#peer, opened, this.#options, this.#clock);
      this.#open.add(stream);
      void stream.closed.then(() => {
        this.#open.delete(stream);
        ended.abort();
      });
      return stream;
    } catch (error) {
      return unreachable(this.#peer, error);
    }
  }

  /** Throws if the address is none. */
  #newRequest(ended: AbortSignal): ClientRequest {
    const { tls, path } = this.#options;
    const origin = new URL(`${tls === undefined ? "http" : "https"}://${this.#peer.address}`);
    const url = new URL(path, origin);
    const headers = {
      ...memberHeaders(this.#options, this.#peer.epochMs),
      connection: "upgrade",
      upgrade: STREAM_PROTOCOL,
    };
    const withKey = dialOptions(this.#options);
    if (withKey !== undefined) {
      return httpRequest(url, {
        headers,
        createConnection: (_target, done) => {
          dial(this.#peer, withKey, this.#clock, ended).then(
            (socket) => done(null, socket),
            (error: Error) => done(error, undefined as never),
          );
          return undefined;
        },
      });
    }
    if (tls === undefined) return httpRequest(url, { headers, agent: false });
    const { ca, cert, key, serverName } = tls;
    return httpsRequest(url, {
      headers,
      agent: false,
      ca,
      cert,
      key,
      ...expectedServer(serverName),
    });
  }
}

const CLOSED = Object.assign(new Error("closed"), { code: "UND_ERR_CLOSED" });

class OutgoingStream {
  readonly closed: Promise<void>;
  readonly #peer: Peer;
  readonly #request: ClientRequest;
  readonly #options: StreamOptions;
  readonly #clock: Clock;
  /** In the order of their sending, and so of their ends of time. */
  #pending = new Map<number, PendingCall>();
  readonly #reader: MessageReader;
  readonly #connecting: Timer;
  /** Before the stream is open. */
  #waiting: WaitingCall[] = [];
  #outbox: Outbox | undefined;
  #socket: Socket | undefined;
  #lastCall = 0;
  #receivedMs = 0;
  #timer: Timer | undefined;
  #isFinishing = false;
  #isClosed = false;
  #resolveClosed = (): void => {};

  constructor(peer: Peer, request: ClientRequest, options: Options, clock: Clock) {
    this.#peer = peer;
    this.#request = request;
    this.#options = options;
    this.#clock = clock;
    this.#reader = new MessageReader((sizeBytes) => this.#isWanted(sizeBytes));
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    this.#connecting = clock.after(options.connectTimeoutMs, () =>
      this.end(unreachable(peer, CONNECT_TIMEOUT)),
    );
    // The request is out, so there is a connection. A busy member may take as long for the upgrade as for the only call that waits for it.
    if (options.isExclusive) request.on("finish", () => this.#connecting.cancel());
    // `dial` has its own deadlines, and allows for a busy member too.
    if (options.isExclusive && dialOptions(options) !== undefined) this.#connecting.cancel();
    request.on("upgrade", (_response, socket, head) => this.#opened(socket as Socket, head));
    request.on("response", (response) => this.#refused(response));
    request.on("error", (error) => this.end(unreachable(peer, error)));
    request.end();
  }

  get takesCalls(): boolean {
    if (this.#options.isExclusive && this.#pending.size > 0) return false;
    return !this.#isClosed && !this.#isFinishing && this.#lastCall < CALL_NUMBER_MAX;
  }

  call(
    tenant: string,
    body: Uint8Array,
    signal?: AbortSignal,
    admit?: Admit,
  ): Promise<BytesResponse> {
    const call = ++this.#lastCall;
    const header = messageHeader({ call, code: 0, name: tenant }, body.length);
    if (this.#outbox === undefined) this.#waiting.push({ call, header, body });
    else if (this.#options.isExclusive) this.#outbox.writeNow(header, body);
    else this.#outbox.write(header, body);
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        if (signal !== undefined) this.#giveUp(call, abortReason(signal));
      };
      signal?.addEventListener("abort", onAbort);
      const sentMs = this.#clock.monotonicMs();
      this.#pending.set(call, { sentMs, resolve, reject, signal, onAbort, admit });
      this.#timer ??= this.#clock.after(this.#options.timeoutMs, () => this.#lookAtTimes());
    });
  }

  /** Resolves when the calls under way are answered and the connection is closed. */
  finish(): Promise<void> {
    this.#isFinishing = true;
    this.#endIfDone();
    return this.closed;
  }

  #opened(socket: Socket, head: Buffer): void {
    this.#connecting.cancel();
    if (this.#isClosed) {
      socket.destroy();
      return;
    }
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on("data", (piece: Buffer) => this.#receive(piece));
    socket.on("error", (error) => this.end(unreachable(this.#peer, error)));
    socket.on("close", () => this.end(unreachable(this.#peer, BROKEN)));
    const outbox = new Outbox(socket);
    this.#outbox = outbox;
    for (const { call, header, body } of this.#waiting) {
      if (this.#pending.has(call)) outbox.write(header, body);
    }
    this.#waiting = [];
    this.#receive(head);
  }

  /** An answer in place of a stream: it says why. */
  #refused(response: IncomingMessage): void {
    const pieces: Buffer[] = [];
    let sizeBytes = 0;
    response.on("data", (piece: Buffer) => {
      sizeBytes += piece.length;
      if (sizeBytes <= REFUSAL_MAX_BYTES) pieces.push(piece);
      else
        this.end(
          malformedResponse(this.#peer, "it rejected the stream with an oversized response"),
        );
    });
    response.on("close", () => {
      const status = response.statusCode ?? 0;
      this.end(failureOf(this.#peer, { status, body: Buffer.concat(pieces) }));
    });
  }

  #receive(piece: Buffer): void {
    this.#receivedMs = this.#clock.monotonicMs();
    for (const message of this.#reader.read(piece)) this.#settle(message);
  }

  #isWanted(sizeBytes: number): boolean {
    const { responseMaxBytes, isExclusive } = this.#options;
    if (!isExclusive) return sizeBytes <= responseMaxBytes;
    if (sizeBytes > responseMaxBytes)
      this.end(responseTooLarge(this.#peer, responseMaxBytes, sizeBytes));
    else if (this.#pending.get(this.#lastCall)?.admit?.(sizeBytes) === false)
      this.end(WAITING_FOR_MEMORY);
    return !this.#isClosed;
  }

  #settle({ call, code, name, body, sizeBytes }: StreamMessage): void {
    if (call === 0 && code === GOING_AWAY) this.#isFinishing = true;
    // Of a call that nobody waits for any more nothing is known here.
    const pending = this.#taken(call);
    if (body !== undefined) pending?.resolve(bytesResponse(code, body, Number(name)));
    else pending?.reject(responseTooLarge(this.#peer, this.#options.responseMaxBytes, sizeBytes));
    this.#endIfDone();
  }

  #giveUp(call: number, error: OpError): void {
    this.#taken(call)?.reject(error);
    if (this.#options.isExclusive) this.end(error);
    else this.#endIfDone();
  }

  #taken(call: number): PendingCall | undefined {
    const pending = this.#pending.get(call);
    if (pending === undefined) return undefined;
    this.#pending.delete(call);
    // The discarded tables of a long-lived Map would keep finished calls, and their pushes, alive (base/bag.ts).
    if (this.#pending.size === 0) this.#pending = new Map();
    pending.signal?.removeEventListener("abort", pending.onAbort);
    return pending;
  }

  /** Does not wait for the other side to close too: one that is frozen never would. */
  #endIfDone(): void {
    if (this.#isFinishing && this.#pending.size === 0) this.end(unreachable(this.#peer, CLOSED));
  }

  /** One timer for all: the oldest call is the next one whose time is over. */
  #lookAtTimes(): void {
    this.#timer = undefined;
    const { timeoutMs, isExclusive } = this.#options;
    for (const [call, { sentMs }] of this.#pending) {
      if (this.#waitsAfter(sentMs)) return;
      const error = timedOut(this.#peer, timeoutMs);
      this.#giveUp(call, error);
      // Not a sign of life since then: who knows whether anybody is still there.
      if (this.#receivedMs <= sentMs) this.end(error);
    }
    // What a burst of calls has opened does not stay.
    if (isExclusive && this.takesCalls && !this.#waitsAfter(this.#receivedMs)) void this.finish();
  }

  /** Sets the timer for the time of a call after `sinceMs`; false if that is over already. */
  #waitsAfter(sinceMs: number): boolean {
    const leftMs = sinceMs + this.#options.timeoutMs - this.#clock.monotonicMs();
    if (leftMs > 0) this.#timer = this.#clock.after(leftMs, () => this.#lookAtTimes());
    return leftMs > 0;
  }

  /** Calls under way fail with the error. */
  end(error: OpError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connecting.cancel();
    this.#timer?.cancel();
    this.#waiting = [];
    for (const call of [...this.#pending.keys()]) this.#taken(call)?.reject(error);
    this.#socket?.destroy();
    this.#request.destroy();
    this.#resolveClosed();
  }
}

const BROKEN = Object.assign(new Error("closed"), { code: "ECONNRESET" });
