/** Style and scripts. No page loads anything from elsewhere; addresses carry the version, so an update is seen at once. */

import type { FastifyInstance } from "fastify";
import { PUBLIC } from "../../http/access.ts";
import { CARDINALITY_STYLE } from "../cardinality/style.ts";
import { USAGE_STYLE } from "../usage/style.ts";
import { ADDRESS_SCRIPT } from "./address-script.ts";
import { BLOCKS_SCRIPT } from "./blocks-script.ts";
import { BLOCKS_STYLE } from "./blocks-style.ts";
import { CLUSTER_STYLE } from "./cluster-style.ts";
import { LIVE_SCRIPT } from "./live-script.ts";
import { QUERIES_STYLE } from "./queries-style.ts";
import { RING_SCRIPT } from "./ring-script.ts";
import { RULES_STYLE } from "./rules-style.ts";
import { SCHEME_SCRIPT } from "./scheme-script.ts";
import { STYLE } from "./style.ts";

const ASSETS: readonly { readonly name: string; readonly type: string; readonly text: string }[] = [
  {
    name: "style.css",
    type: "text/css",
    text:
      STYLE +
      CLUSTER_STYLE +
      BLOCKS_STYLE +
      QUERIES_STYLE +
      RULES_STYLE +
      CARDINALITY_STYLE +
      USAGE_STYLE,
  },
  { name: "scheme.js", type: "text/javascript", text: SCHEME_SCRIPT },
  { name: "address.js", type: "text/javascript", text: ADDRESS_SCRIPT },
  { name: "live.js", type: "text/javascript", text: LIVE_SCRIPT },
  { name: "ring.js", type: "text/javascript", text: RING_SCRIPT },
  { name: "blocks.js", type: "text/javascript", text: BLOCKS_SCRIPT },
];

export function registerAssets(app: FastifyInstance): void {
  for (const { name, type, text } of ASSETS) {
    app.get(`/ui/${name}`, PUBLIC, (_request, reply) =>
      reply
        .type(`${type}; charset=utf-8`)
        .header("cache-control", "max-age=3600")
        .header("x-content-type-options", "nosniff")
        .send(text),
    );
  }
}
