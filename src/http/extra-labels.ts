/** VictoriaMetrics' parameter `extra_label`, which a push sets on its series and a read must match. */
import type { FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import { isHiddenLabel } from "../model/hidden-labels.ts";
import { urlParameters } from "./parameters.ts";

type Pair = readonly [name: string, value: string];

/** These limit a push, because every series gets a copy. */
export const EXTRA_LABELS_MAX = 16;
export const EXTRA_LABEL_BYTES_MAX = 2048;

/** Empty parameters are skipped: VictoriaMetrics' gateway sends them to displace a client's. */
export function extraLabelsIn(parameters: URLSearchParams): Pair[] {
  return parameters.getAll("extra_label").flatMap((pair): Pair[] => {
    if (pair === "") return [];
    const equals = pair.indexOf("=");
    if (equals < 1) throw invalid(pair, "expected NAME=VALUE");
    return [[pair.slice(0, equals), pair.slice(equals + 1)]];
  });
}

/** Returns them by name, or undefined if there are none. Throws OpError "bad-data". */
export function extraLabelsOfWrite(request: FastifyRequest): readonly Pair[] | undefined {
  if (!request.url.includes("?")) return undefined;
  const labels = new Map<string, string>();
  let bytes = 0;
  for (const [name, value] of extraLabelsIn(urlParameters(request))) {
    const pair = `${name}=${value}`;
    if (labels.get(name) === value) continue;
    // A gateway may put its parameter before or after a client's, so neither can win.
    if (labels.has(name)) throw invalid(pair, "another extra_label gives this label another value");
    if (name === "__name__") throw invalid(pair, "all metrics would get the same name");
    if (isHiddenLabel(name)) throw invalid(pair, "Muninn reserves this label");
    labels.set(name, value);
    bytes += Buffer.byteLength(pair);
    if (labels.size > EXTRA_LABELS_MAX || bytes > EXTRA_LABEL_BYTES_MAX) {
      const limit = `${EXTRA_LABELS_MAX} extra labels with ${EXTRA_LABEL_BYTES_MAX} bytes in all`;
      throw invalid(pair, `a push can have at most ${limit}`);
    }
  }
  return labels.size === 0 ? undefined : [...labels].sort(([a], [b]) => (a < b ? -1 : 1));
}

function invalid(pair: string, reason: string): OpError {
  const message = `invalid extra_label: ${JSON.stringify(pair.slice(0, 200))}: ${reason}`;
  return new OpError("bad-data", message);
}
