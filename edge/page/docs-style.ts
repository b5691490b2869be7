// The CSS of /docs: one column of collapsible sections.
const css = String.raw

/** Added to the common style. */
export const DOCS_STYLE = css`
  header {
    display: flex;
    gap: 18px;
    align-items: baseline;
    padding: 12px 24px;
    background: var(--raised);
    border-bottom: 1px solid var(--line);
  }
  header .brand {
    margin-right: auto;
  }
  small {
    font-weight: 400;
    color: var(--quiet);
  }
  main {
    max-width: 900px;
    padding: 28px 24px 80px;
    margin: auto;
  }
  main > p {
    max-width: 68ch;
    margin: 8px 0 22px;
    color: var(--quiet);
  }
  details {
    border-top: 1px solid var(--line);
  }
  details[open] {
    padding-bottom: 22px;
  }
  summary {
    display: grid;
    grid-template-columns: 58px minmax(0, 1fr);
    gap: 0 10px;
    padding: 10px 4px;
    cursor: pointer;
    list-style: none;
  }
  summary:hover {
    background: var(--raised);
  }
  summary code {
    font-size: 13.5px;
    overflow-wrap: anywhere;
  }
  summary code i {
    font-style: normal;
    color: var(--accent);
  }
  summary span {
    grid-column: 2;
    color: var(--quiet);
  }
  summary b {
    font: 600 12px/20px var(--mono);
  }
  summary .delete {
    color: var(--alarm);
  }
  details > :not(summary) {
    margin-left: 72px;
  }
  h3 {
    padding: 14px 0 6px;
    font-size: 13px;
  }
  dl {
    display: grid;
    grid-template-columns: minmax(90px, auto) minmax(0, 1fr);
    gap: 6px 20px;
  }
  figure {
    margin: 8px 0;
    overflow: hidden;
    background: var(--raised);
    border: 1px solid var(--line);
    border-radius: 6px;
  }
  figcaption {
    padding: 4px 10px;
    font-size: 12px;
    color: var(--quiet);
    border-bottom: 1px solid var(--line);
  }
  pre {
    padding: 8px 10px;
    overflow: auto;
  }
  @media (max-width: 700px) {
    details > :not(summary) {
      margin-left: 0;
    }
    dl {
      display: block;
    }
    dd {
      margin-bottom: 10px;
    }
  }
`
