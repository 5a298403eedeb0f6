import { type Html, html } from "../html.ts";

export const ACTIVE_PATH = "/queries";
export const STATISTICS_PATH = "/queries/statistics";

/** From one page to the other. */
export function queriesTabs(pathPrefix: string, shown: string): Html {
  const tab = (path: string, text: string): Html =>
    html`<a class="button" href="${pathPrefix}${path}"${path === shown ? html` aria-current="page"` : undefined}>${text}</a>`;
  return html`<nav class="ranges pages" aria-label="Queries">${tab(ACTIVE_PATH, "In flight")}${tab(STATISTICS_PATH, "Statistics")}</nav>`;
}
