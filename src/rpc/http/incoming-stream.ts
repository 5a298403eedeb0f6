/** Server's side of a stream of calls: each message is a call of the same route, answered in whatever order they finish. */
import { OpError } from "../../base/errors.ts";
import { UNCOUNTED_BYTES } from "../../base/memory-budget.ts";
import type { BodyLimiter } from "./body-limiter.ts";
import { Outbox, type Socket } from "./outbox.ts";
import { GOING_AWAY } from "./protocol.ts";
import type { RouteResponse } from "./rpc-route.ts";
import {
  BODY_MAX_BYTES,
  MessageReader,
  messageHeader,
  type StreamMessage,
} from "./stream-message.ts";

export interface IncomingStreamDependencies {
  readonly limiter: BodyLimiter;
  /** See holdResponse. */
  readonly hold: (tenant: string, bytes: Uint8Array) => (isSent: boolean) => void;
  readonly tenantOf: (name: string) => string | OpError;
  /** Never rejects. */
  readonly handle: (tenant: string, body: Buffer) => Promise<StreamResponse>;
  readonly refusal: (error: OpError) => StreamResponse;
}

export interface StreamResponse {
  readonly status: number;
  /** JSON. */
  readonly text: string;
  /** Sent behind the text, which is their preamble then. */
  readonly bytes?: Uint8Array;
}

const NO_BODY = new Uint8Array(0);

export class IncomingStream {
  readonly #deps: IncomingStreamDependencies;
  readonly #reader: MessageReader;
  readonly #outbox: Outbox;

  /** `head`: what came behind the request. */
  constructor(socket: Socket, head: Buffer, deps: IncomingStreamDependencies) {
    this.#deps = deps;
    this.#reader = new MessageReader(deps.limiter.tryAcquire);
    this.#outbox = new Outbox(socket);
    socket.setTimeout(0);
    socket.on("data", (piece: Buffer) => this.#receive(piece));
    socket.on("end", () => socket.end());
    socket.on("error", () => undefined);
    socket.once("close", () => deps.limiter.release(this.#reader.partialBytes));
    this.#receive(head);
  }

  /** Asks the caller to make no more calls here; it closes the stream when the last one is answered. */
  goAway(): void {
    this.#outbox.write(messageHeader({ call: 0, code: GOING_AWAY, name: "" }, 0));
  }

  #receive(piece: Buffer): void {
    for (const message of this.#reader.read(piece)) void this.#serve(message);
  }

  async #serve({ call, name, body, sizeBytes }: StreamMessage): Promise<void> {
    const { handle, refusal, limiter, hold } = this.#deps;
    if (body === undefined) {
      this.#send(call, refusal(limiter.limitError(sizeBytes)));
      return;
    }
    const tenant = this.#deps.tenantOf(name);
    const response = tenant instanceof OpError ? refusal(tenant) : await handle(tenant, body);
    this.#send(call, response);
    limiter.release(sizeBytes);
    const { bytes = NO_BODY } = response;
    if (bytes.length > UNCOUNTED_BYTES) this.#outbox.afterWrites(hold(tenant as string, bytes));
  }

  #send(call: number, { status, text, bytes }: StreamResponse): void {
    const json = text === "" ? NO_BODY : Buffer.from(text, "utf8");
    const name = bytes === undefined ? "" : String(json.length);
    const header = messageHeader({ call, code: status, name }, json.length + (bytes?.length ?? 0));
    // Pushes are answered in groups, as their log is written; a query has its stream to itself.
    if (bytes === undefined) this.#outbox.write(header, json);
    else this.#outbox.writeNow(header, json, bytes);
  }
}

/** Series do not travel on streams: such an answer is for a request of its own. */
export function streamResponse(result: RouteResponse): StreamResponse {
  if (result.kind === "done") return { status: 204, text: "" };
  if (result.kind === "json") return { status: 200, text: result.text };
  if (result.kind === "series" || result.kind === "list") {
    throw new OpError("rpc-malformed-request", "this call cannot be made on a stream");
  }
  const { preamble: text, bytes } = result;
  if (Buffer.byteLength(text) + bytes.length <= BODY_MAX_BYTES) return { status: 200, text, bytes };
  throw new OpError(
    "ingester-answer-too-large",
    `the response of ${bytes.length} bytes is larger than the 4 GiB that members can send each other; query fewer series or a shorter time`,
  );
}
