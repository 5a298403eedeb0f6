/** Style of the usage page. */
export const USAGE_STYLE = `
.usage h1, .usage .notice { overflow-wrap: anywhere; }
.usage .find { gap: .5rem .9rem; }
.usage .find label { display: flex; align-items: center; gap: .3rem; }
.usage .find input { font: inherit; width: 10rem; min-width: 0; padding: .2rem .4rem; color: var(--text); background: var(--card);
  border: 1px solid var(--line); border-radius: .45rem; }
.usage .graphs { grid-template-columns: repeat(auto-fit, minmax(min(max(17rem, 40%), 100%), 1fr)); }
.usage .graphs h2 { margin: 0; }
.usage .graphs p { margin: 0; font-size: .87rem; display: flex; justify-content: space-between; }
.usage svg { display: block; width: 100%; height: 7rem; margin-top: .4rem; border-bottom: 1px solid var(--line); }
.usage rect { fill: var(--accent); }
.usage rect.open { opacity: .35; }
.usage rect.estimate { fill: var(--warn); }
.usage th { white-space: normal; vertical-align: bottom; }
.usage .name { white-space: normal; overflow-wrap: anywhere; min-width: 6.5rem; }
.usage td, .usage th { padding-top: .3rem; padding-bottom: .3rem; }
`;
