/** Small helpers around the DOM. The elements of the page itself are made by the server (../explore-page.ts). */

/** The element of the page with this id. */
export function part<Kind extends HTMLElement>(id: string, kind: new () => Kind): Kind {
  const found = document.getElementById(id);
  if (!(found instanceof kind)) throw new Error(`BUG: the page has no ${kind.name} #${id}`);
  return found;
}

type Properties<Name extends keyof HTMLElementTagNameMap> = Partial<
  Pick<
    HTMLElementTagNameMap[Name],
    Extract<
      keyof HTMLElementTagNameMap[Name],
      "className" | "textContent" | "title" | "type" | "value" | "href" | "hidden" | "scope"
    >
  >
>;

export function element<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  properties: Properties<Name> = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[Name] {
  const made = Object.assign(document.createElement(name), properties);
  if (children.length > 0) made.append(...children);
  return made;
}

export function button(text: string, onClick: (event: MouseEvent) => void): HTMLButtonElement {
  const made = element("button", { type: "button", textContent: text });
  made.addEventListener("click", onClick);
  return made;
}

/** Like `replaceChildren`, but a child that stays is not moved, and so keeps its focus and scroll position. */
export function setChildren(parent: Element, children: readonly Element[]): void {
  const staying = new Set(children);
  for (const child of Array.from(parent.children)) if (!staying.has(child)) child.remove();
  let next = parent.firstElementChild;
  for (const child of children) {
    if (child === next) next = child.nextElementSibling;
    else parent.insertBefore(child, next);
  }
}

/** Makes `<details>` that are as the user left them when they are drawn again. */
export class Disclosures {
  readonly #chosen = new Map<string, boolean>();

  /** `content` is made when it first opens. */
  details(key: string, summary: HTMLElement, content: () => Node, isOpen = false): HTMLElement {
    const details = element("details", {}, summary);
    const fill = (): void => {
      if (details.open && details.childElementCount === 1) details.append(content());
    };
    details.open = this.#chosen.get(key) ?? isOpen;
    fill();
    // The toggle event comes later, perhaps after the next drawing.
    summary.addEventListener("click", () => this.#chosen.set(key, !details.open));
    details.addEventListener("toggle", fill);
    return details;
  }
}

/** In place of an empty result. */
export function nothingFound(): HTMLElement {
  return element("p", {
    className: "soft",
    textContent: "The result is empty: nothing matches the query at this time.",
  });
}
