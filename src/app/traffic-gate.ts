/**
 * Pushes and queries pass only while everything they need runs. The HTTP server listens from the first moment, so that
 * /ready and /metrics tell about a long replay; this gate answers for the rest until then, and again on the way out.
 *
 *     starting ──open()──► open ──close()──► stopping
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";

export class TrafficGate {
  readonly #whyClosed: () => string;
  #whyRefused = (): string | undefined => undefined;
  #state: "starting" | "open" | "stopping" = "starting";

  /** `whyClosed` is asked while it starts: "ingester is starting: …". */
  constructor(whyClosed: () => string) {
    this.#whyClosed = whyClosed;
  }

  /** While `whyRefused` gives a reason, requests are answered as during the start. */
  open(whyRefused: () => string | undefined = () => undefined): void {
    this.#whyRefused = whyRefused;
    this.#state = "open";
  }

  close(): void {
    this.#state = "stopping";
  }

  /** An onRequest hook. */
  readonly hook = (
    _request: FastifyRequest,
    _reply: FastifyReply,
    done: (error?: Error) => void,
  ): void => {
    if (this.#state === "stopping")
      return done(new OpError("stopping", "the process is shutting down"));
    const reason = this.#state === "starting" ? this.#whyClosed() : this.#whyRefused();
    if (reason === undefined) done();
    else done(new OpError("starting", reason));
  };
}
