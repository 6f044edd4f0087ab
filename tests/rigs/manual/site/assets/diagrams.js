// Draws the page's diagrams. mermaid.py explains the import map.

const importMap = document.createElement("script");
importMap.type = "importmap";
importMap.textContent = JSON.stringify({ imports: window.mermaidModules });
document.head.append(importMap);

import("mermaid/index.js").then(({ mermaid }) => {
  mermaid.initialize({ startOnLoad: false });
  return mermaid.run({ querySelector: ".diagram" });
});
