/** Style of the pages about queries. */
export const QUERIES_STYLE = `
.pages { margin-bottom: 1rem; }
.query { white-space: normal; overflow-wrap: anywhere; }
code.query { display: -webkit-box; -webkit-box-orient: vertical; -webkit-line-clamp: 3; overflow: hidden; min-width: 12rem; font: 13px/1.5 ui-monospace, SFMono-Regular, Menlo, Consolas, monospace; }
.caller { white-space: normal; overflow-wrap: anywhere; min-width: 6rem; max-width: 18rem; }
.caller div { font-size: .87rem; }
td details { white-space: normal; color: var(--soft); font-size: .87rem; }
td details pre { white-space: pre-wrap; overflow-wrap: anywhere; color: var(--text); }
@media (max-width: 44rem) {
  code.query { min-width: 7rem; }
}
`;
