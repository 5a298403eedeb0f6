/** Earlier queries, to be chosen again. */
import { button, element, part } from "./dom.ts";
import { forgetQueries, keptQueries } from "./kept.ts";

export function prepareQueriesMenu(onChoose: (query: string) => void): void {
  const menu = part("queries", HTMLElement);
  const fill = (): void => {
    const queries = keptQueries();
    if (queries.length === 0) {
      menu.replaceChildren(
        element(
          "p",
          { className: "soft" },
          "Queries that you run are saved here, in this browser only.",
        ),
      );
      return;
    }
    const entries = queries.map((query) => {
      const entry = button(query, () => {
        menu.hidePopover();
        onChoose(query);
      });
      return element("li", {}, entry);
    });
    const forget = button("Clear history", () => {
      forgetQueries();
      fill();
    });
    menu.replaceChildren(element("ul", {}, ...entries), element("p", {}, forget));
  };
  menu.addEventListener("beforetoggle", fill);
}
