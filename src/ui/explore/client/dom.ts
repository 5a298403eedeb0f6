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

/** In place of an empty result. */
export function nothingFound(): HTMLElement {
  return element("p", {
    className: "soft",
    textContent: "The result is empty: nothing matches the query at this time.",
  });
}
