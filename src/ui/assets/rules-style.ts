/** Style of the rules and alerts page. */
export const RULES_STYLE = `
.find, .lists { display: flex; flex-wrap: wrap; align-items: center; gap: .4rem; margin: 0 0 1rem; }
.find input { font: inherit; width: 12rem; margin-left: .3rem; padding: .15rem .5rem; color: var(--text);
  background: var(--card); border: 1px solid var(--line); border-radius: .45rem; }
.lists [aria-current] { border-color: var(--accent); box-shadow: 0 0 0 1px var(--accent); }
.rules td { vertical-align: top; }
.rules svg.bar { margin: 0 0 0 .3rem; }
.rule, .rules .name { white-space: normal; overflow-wrap: anywhere; min-width: 7rem; }
.rule > code:not(.query) { display: block; font: 13px/1.5 ui-monospace, SFMono-Regular, Menlo, Consolas, monospace; }
.rules .note { font-size: .87rem; }
@media (min-width: 60rem) {
  .rules td:first-child { width: 5.5rem; }
  .rules td:has(> .rule) { width: 55%; }
}
`;
