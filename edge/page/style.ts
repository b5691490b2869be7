// The CSS that all pages share: light and dark colours, system fonts and controls. It loads no
// external resources.
const css = String.raw

/** Colours, type and controls. */
export const STYLE = css`
  :root {
    color-scheme: light dark;
    --ground: light-dark(#fbfbfa, #16181a);
    --raised: light-dark(#ffffff, #1d2023);
    --text: light-dark(#1c2024, #e3e5e7);
    --quiet: light-dark(#62686e, #9aa1a8);
    --line: light-dark(#dfe1e2, #33383d);
    --accent: light-dark(#0b6e5f, #58c7b3);
    --marked: light-dark(#dff1ed, #20423c);
    --alarm: light-dark(#a8321f, #ff9c87);
    --alarm-ground: light-dark(#fdf0ed, #3a211c);
    --mono: ui-monospace, 'SF Mono', 'Cascadia Mono', 'DejaVu Sans Mono', monospace;
    font:
      14px/1.45 system-ui,
      sans-serif;
    color: var(--text);
    background: var(--ground);
  }
  * {
    box-sizing: border-box;
  }
  [hidden] {
    display: none !important;
  }
  body {
    margin: 0;
  }
  h1,
  h2,
  h3,
  p,
  dl,
  dd,
  ul,
  pre {
    margin: 0;
    padding: 0;
  }
  code,
  pre {
    font-family: var(--mono);
    font-size: 12.5px;
  }
  a {
    color: var(--accent);
  }
  :focus-visible {
    outline: 2px solid var(--accent);
    outline-offset: 1px;
  }
  .brand {
    font-size: 15px;
    font-weight: 650;
    letter-spacing: -0.01em;
  }
`
