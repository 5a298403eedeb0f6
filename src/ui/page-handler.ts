import type { FastifyReply, FastifyRequest } from "fastify";
import type { PageFrame } from "./layout.ts";

export type PageHandler = (
  request: FastifyRequest,
  reply: FastifyReply,
) => FastifyReply | Promise<FastifyReply>;

/** A page with a form. */
export interface FormHandlers {
  readonly get: PageHandler;
  readonly post: PageHandler;
}

export interface FormPagesOptions {
  readonly frame: PageFrame;
  /** See FormGuard. */
  readonly formKey: Uint8Array;
}
