/** What a person sees before the first query: how to send metrics, or, once there are some, names to begin with. */
import type { ApiClient } from "./api-client.ts";
import { button, element, part } from "./dom.ts";
import { seriesText } from "./labels.ts";

const NAMES_SHOWN = 60;

export class FirstSteps {
  readonly #connect = part("connect", HTMLElement);
  readonly #names = part("names", HTMLElement);
  readonly #onChoose: (query: string) => void;

  constructor(onChoose: (query: string) => void) {
    this.#onChoose = onChoose;
  }

  hide(): void {
    this.#connect.hidden = true;
    this.#names.hidden = true;
  }

  /** Whether the tenant has series. */
  async show(client: ApiClient, signal: AbortSignal): Promise<boolean> {
    const names = await client.metricNames(NAMES_SHOWN + 1, signal);
    this.#connect.hidden = names.length > 0;
    this.#names.hidden = names.length === 0;
    this.#offer(names);
    for (const name of this.#connect.querySelectorAll("[data-tenant]")) {
      name.textContent = client.tenant;
    }
    return names.length > 0;
  }

  #offer(names: readonly string[]): void {
    const entries = names.slice(0, NAMES_SHOWN).map((name) =>
      element(
        "li",
        {},
        button(name, () => this.#onChoose(seriesText({ __name__: name }))),
      ),
    );
    const more =
      names.length > NAMES_SHOWN
        ? [element("li", { className: "soft" }, "and more: type the beginning of a name")]
        : [];
    part("names-list", HTMLUListElement).replaceChildren(...entries, ...more);
  }
}
