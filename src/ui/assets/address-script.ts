/** Puts the address that the browser used into the examples: behind a proxy the server cannot know it. */
export const ADDRESS_SCRIPT = `
"use strict";
(() => {
  const root = new URL("..", document.currentScript.src);
  const address = root.origin + root.pathname.slice(0, -1);
  const show = () => {
    for (const element of document.querySelectorAll("[data-address]")) {
      const text = element.dataset.address;
      const nodes = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
      while (nodes.nextNode()) nodes.currentNode.data = nodes.currentNode.data.replace(text, () => address);
      element.dataset.address = address;
    }
  };
  show();
  document.addEventListener("muninn:refreshed", show);
})();
`;
