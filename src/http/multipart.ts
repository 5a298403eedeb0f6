/** The fields of a `multipart/form-data` body, read by the platform's parser. */
import { MIMEType } from "node:util";
import type { FastifyRequest } from "fastify";
import { errorMessage, OpError } from "../base/errors.ts";

export type BodyParser = (
  request: FastifyRequest,
  payload: unknown,
  done: (error: Error | null, body?: Buffer) => void,
) => void;

/** As in Go's servers. The parser holds up the thread for each part. */
const PARTS_MAX = 1000;

/** Sets `request.multipart` after `parse` has read the body. Pushes and uploads have no form, whatever their type says. */
export function withMultipartFields(parse: BodyParser): BodyParser {
  return (request, payload, done) =>
    parse(request, payload, (error, body?: Buffer) => {
      const hasForm = !request.is404 && request.routeOptions.config.access !== "write";
      if (body === undefined || body.length === 0 || !hasForm) return done(error, body);
      multipartFields(body, request.headers["content-type"] ?? "").then((fields) => {
        request.multipart = fields;
        done(null, body);
      }, done);
    });
}

/** Files are left out, as in Prometheus. Rejects with OpError "bad-data". */
async function multipartFields(body: Buffer, type: string): Promise<URLSearchParams> {
  const fields = new URLSearchParams();
  try {
    const boundary = new MIMEType(type).params.get("boundary");
    if (!boundary) throw new Error("its Content-Type has no boundary");
    // One delimiter more ends the last part.
    if (occursMoreThan(body, `--${boundary}`, PARTS_MAX + 1)) {
      throw new Error(`it has more than ${PARTS_MAX} parts`);
    }
    const form = await new Response(body, { headers: { "content-type": type } }).formData();
    for (const [name, value] of form) if (typeof value === "string") fields.append(name, value);
  } catch (error) {
    const reason = errorMessage(error instanceof Error ? (error.cause ?? error) : error);
    throw new OpError("bad-data", `cannot read the multipart/form-data body: ${reason}`);
  }
  return fields;
}

function occursMoreThan(body: Buffer, text: string, times: number): boolean {
  let at = -1;
  for (let found = 0; found <= times; found++) {
    at = body.indexOf(text, at + 1, "latin1");
    if (at < 0) return false;
  }
  return true;
}
