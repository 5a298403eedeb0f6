/** The configuration and the runtime overrides, inside the layout. `/config` and `/runtime_config` stay plain text for programs. */

import { OpError } from "../base/errors.ts";
import { requestParameters } from "../http/parameters.ts";
import { html } from "./html.ts";
import { CONFIGURATION_PATH, type PageFrame, sendPage } from "./layout.ts";
import type { PageHandler } from "./page-handler.ts";

export type ConfigMode = "full" | "diff" | "defaults";

export interface ConfigurationSources {
  /** YAML, secrets masked. */
  configText(mode: ConfigMode): string;
  /** YAML of the overrides in force, and how the last reading of the files went. */
  runtimeConfigText(mode: "full" | "diff"): string;
}

const TABS = [
  { mode: "full", title: "In effect", plain: "/config" },
  { mode: "diff", title: "Differences from the defaults", plain: "/config?mode=diff" },
  { mode: "defaults", title: "Defaults", plain: "/config?mode=defaults" },
  { mode: "runtime", title: "Overrides per tenant", plain: "/runtime_config" },
] as const;

export const CONFIGURATION_LINKS: readonly (readonly [path: string, text: string])[] = TABS.map(
  ({ mode, title }) => [`${CONFIGURATION_PATH}?mode=${mode}`, title],
);

export function configurationHandler(frame: PageFrame, sources: ConfigurationSources): PageHandler {
  return (request, reply) => {
    const asked = requestParameters(request).get("mode") || "full";
    const shown = TABS.find(({ mode }) => mode === asked);
    if (shown === undefined) {
      const modes = TABS.map(({ mode }) => mode).join(", ");
      throw new OpError("bad-request", `mode=${asked} is not one of ${modes}`);
    }
    const text =
      shown.mode === "runtime" ? sources.runtimeConfigText("full") : sources.configText(shown.mode);
    const tabs = TABS.map(
      ({ mode, title }) =>
        html`<a class="button" href="?mode=${mode}"${mode === asked ? html` aria-current="page"` : undefined}>${title}</a>`,
    );
    const body = html`<h1>Configuration</h1>
<nav class="ranges pages" aria-label="Configuration">${tabs}</nav>
<section><p class="soft">Of this process; secrets are masked. <a href="${frame.pathPrefix}${shown.plain}">Plain text</a></p>
<pre class="wrapped">${text}</pre></section>`;
    return sendPage(reply, frame, { title: "Configuration", body });
  };
}
