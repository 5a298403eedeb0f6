/** What a person sees before the first query: how to send metrics, or, once there are some, names to begin with. */
import { formatCount } from "../../format.ts";
import type { ApiClient } from "./api-client.ts";
import { button, Disclosures, element, part } from "./dom.ts";
import { seriesText } from "./labels.ts";
import { type NameGroup, nameGroups } from "./name-groups.ts";

const NAMES_MAX = 50_000;
const GROUPS_MAX = 300;
const GROUP_NAMES_MAX = 500;
/** Up to so many names, all groups start open. */
const OPEN_NAMES_MAX = 60;

export class FirstSteps {
  readonly #connect = part("connect", HTMLElement);
  readonly #names = part("names", HTMLElement);
  readonly #disclosures = new Disclosures();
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
    const names = await client.metricNames(NAMES_MAX + 1, signal);
    this.#connect.hidden = names.length > 0;
    this.#names.hidden = names.length === 0;
    this.#offer(names);
    for (const name of this.#connect.querySelectorAll("[data-tenant]")) {
      name.textContent = client.tenant;
    }
    return names.length > 0;
  }

  #offer(names: readonly string[]): void {
    const groups = nameGroups(names.slice(0, NAMES_MAX));
    const isOpen = names.length <= OPEN_NAMES_MAX;
    const entries = groups.slice(0, GROUPS_MAX).map((group) => this.#group(group, isOpen));
    const isCut = names.length > NAMES_MAX || groups.length > GROUPS_MAX;
    part("name-groups", HTMLElement).replaceChildren(...entries, isCut ? more("p") : "");
  }

  #group({ prefix, names }: NameGroup, isOpen: boolean): HTMLElement {
    const count = element("span", { className: "soft" }, formatCount(names.length));
    const summary = element("summary", {}, prefix === "" ? "others " : `${prefix}* `, count);
    const list = (): HTMLElement => {
      const entries = names.slice(0, GROUP_NAMES_MAX).map((name) =>
        element(
          "li",
          {},
          button(name, () => this.#onChoose(seriesText({ __name__: name }))),
        ),
      );
      const rest = names.length > GROUP_NAMES_MAX ? more("li") : "";
      return element("ul", { className: "names" }, ...entries, rest);
    };
    return this.#disclosures.details(prefix, summary, list, isOpen);
  }
}

function more(name: "p" | "li"): HTMLElement {
  return element(name, { className: "soft" }, "and more: type the beginning of a name");
}
