// The CSS of the tail page. The page fills the window and only the list scrolls.
const css = String.raw

/** Added to the common style. */
export const TAIL_STYLE = css`
  body {
    display: grid;
    grid-template: auto auto auto 1fr auto / minmax(0, 1fr);
    height: 100dvh;
  }
  header,
  footer {
    display: flex;
    flex-wrap: wrap;
    gap: 8px 14px;
    align-items: center;
    padding: 10px 16px;
    background: var(--raised);
    border-bottom: 1px solid var(--line);
  }
  header form {
    display: flex;
    gap: 6px;
  }
  header a {
    margin-left: auto;
  }
  label {
    display: flex;
    gap: 6px;
    align-items: center;
    color: var(--quiet);
  }
  select,
  input,
  button {
    height: 30px;
    padding: 0 9px;
    font: inherit;
    color: var(--text);
    background: var(--ground);
    border: 1px solid var(--line);
    border-radius: 6px;
  }
  select {
    max-width: 260px;
  }
  button {
    cursor: pointer;
  }
  button:hover,
  select:hover {
    border-color: var(--quiet);
  }
  #pause {
    min-width: 76px;
  }
  #pause[aria-pressed='true'] {
    color: var(--accent);
    border-color: var(--accent);
  }
  #offset {
    width: 130px;
  }
  #filter {
    width: 220px;
  }

  #bars {
    display: flex;
    grid-row: 2;
    gap: 6px 22px;
    max-height: 84px;
    padding: 8px 16px;
    overflow: auto;
    flex-wrap: wrap;
    font-size: 12px;
    font-variant-numeric: tabular-nums;
    color: var(--quiet);
    list-style: none;
    border-bottom: 1px solid var(--line);
  }
  #bars:empty {
    display: none;
  }
  #bars li {
    display: flex;
    gap: 8px;
    align-items: center;
  }
  #bars b {
    font-weight: 500;
    color: var(--text);
  }
  #bars i {
    width: 90px;
    height: 4px;
    background: linear-gradient(var(--accent), var(--accent)) 0 / calc(var(--read, 0) * 100%) 100%
      no-repeat var(--line);
    border-radius: 2px;
  }
  #bars.many {
    gap: 4px 16px;
  }
  #bars.many b {
    min-width: 2ch;
    text-align: right;
  }
  #bars.many i {
    width: 40px;
  }
  /* Marks the boundary between archived and local records. */
  #bars i::before {
    display: block;
    width: 2px;
    height: 10px;
    margin: -3px 0 0 calc(var(--cold, 0) * 100% - 1px);
    content: '';
    background: var(--text);
    opacity: min(1, var(--cold, 0) * 1000);
  }
  #bars.many span,
  #bars span:empty {
    display: none;
  }
  #bars:not([data-more=''])::after {
    content: attr(data-more);
  }

  #notices {
    grid-row: 3;
  }
  #notice,
  #key-form {
    display: flex;
    gap: 10px;
    align-items: center;
    padding: 9px 16px;
    background: var(--marked);
  }
  #notice.error {
    color: var(--alarm);
    background: var(--alarm-ground);
  }

  main {
    --columns: 174px 34px minmax(60px, 90px) minmax(60px, 1fr) minmax(120px, 4fr) minmax(0, 1.5fr);
    display: flex;
    grid-row: 4;
    min-height: 0;
  }
  #table {
    position: relative;
    display: grid;
    flex: 1;
    grid-template: auto 1fr / minmax(0, 1fr);
    min-width: 0;
    min-height: 0;
  }
  .row {
    display: grid;
    grid-template-columns: var(--columns);
    gap: 14px;
    height: 26px;
    padding: 0 16px;
    font: 12.5px/26px var(--mono);
    white-space: pre;
  }
  .row > span {
    overflow: hidden;
    text-overflow: ellipsis;
  }
  .row .offset,
  .row .partition {
    text-align: right;
  }
  .row .time,
  .row .partition,
  .row .headers,
  .row .null {
    color: var(--quiet);
  }
  .titles {
    font: 12px/26px system-ui;
    color: var(--quiet);
    border-bottom: 1px solid var(--line);
    scrollbar-gutter: stable;
    overflow: hidden;
  }
  #list {
    overflow: hidden scroll;
    overflow-anchor: none;
    scrollbar-gutter: stable;
  }
  #list:focus-visible {
    outline-offset: -2px;
  }
  #rows {
    position: relative;
    overflow: hidden;
  }
  #rows .row {
    position: absolute;
    inset: 0 0 auto;
    cursor: default;
    contain: strict;
  }
  #rows .row:hover {
    background: var(--raised);
  }
  #rows .row[aria-selected='true'] {
    background: var(--marked);
  }
  /* Rows show fewer columns while the detail panel is open. */
  main.beside {
    --columns: 174px 34px minmax(60px, 90px) minmax(60px, 1fr) minmax(60px, 2fr);
  }
  main.beside .headers {
    display: none;
  }
  #empty,
  #welcome {
    position: absolute;
    inset: 30% 16px auto;
    text-align: center;
    color: var(--quiet);
    pointer-events: none;
  }
  #empty h2,
  #welcome h2 {
    margin-bottom: 4px;
    font-size: 16px;
    font-weight: 600;
    color: var(--text);
  }
  #welcome {
    display: none;
    inset: 20% 16px auto;
    pointer-events: auto;
  }
  #welcome pre {
    display: inline-block;
    max-width: 100%;
    padding: 14px 18px;
    margin-top: 16px;
    overflow: auto;
    text-align: left;
    color: var(--text);
    background: var(--raised);
    border: 1px solid var(--line);
    border-radius: 8px;
  }
  .without-topics #welcome {
    display: block;
  }
  .closed :is(#empty, .titles, header > :not(.brand, a), footer) {
    visibility: hidden;
  }

  #detail {
    flex: 0 0 min(46%, 620px);
    padding: 12px 16px;
    overflow: auto;
    background: var(--raised);
    border-left: 1px solid var(--line);
  }
  #detail > button {
    float: right;
  }
  #detail dl {
    display: grid;
    align-items: baseline;
    grid-template-columns: auto minmax(0, 1fr);
    gap: 3px 14px;
  }
  #detail dt,
  #detail small {
    color: var(--quiet);
  }
  #detail dd,
  #detail pre {
    font: 12.5px/1.5 var(--mono);
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  #detail h3 {
    margin: 16px 0 5px;
    font-size: 13px;
  }
  #detail :is(small, h3 a) {
    margin-left: 8px;
    font-size: 12px;
    font-weight: 400;
  }

  footer {
    grid-row: 5;
    gap: 16px;
    min-height: 38px;
    padding: 4px 16px;
    font-size: 13px;
    font-variant-numeric: tabular-nums;
    color: var(--quiet);
    border: 0;
    border-top: 1px solid var(--line);
  }
  footer button {
    height: 26px;
  }
  #state::before {
    display: inline-block;
    width: 8px;
    height: 8px;
    margin-right: 7px;
    content: '';
    background: var(--quiet);
    border-radius: 50%;
  }
  #state.live::before {
    background: var(--accent);
  }
  #state.failing::before {
    background: var(--alarm);
  }
  kbd {
    padding: 0 5px;
    font: 11.5px var(--mono);
    border: 1px solid var(--line);
    border-radius: 4px;
  }
  #keys {
    margin-left: auto;
  }

  @media (max-width: 860px) {
    main,
    main.beside {
      --columns: 18px 54px minmax(50px, 1fr) 3fr;
      flex-direction: column;
    }
    #detail {
      flex-basis: 50%;
      border-top: 1px solid var(--line);
      border-left: 0;
    }
    .row {
      gap: 10px;
      padding: 0 10px;
    }
    /* Two rows of unlabelled controls and one row of partitions. */
    header {
      gap: 8px;
      padding: 8px 10px;
    }
    header label {
      gap: 0;
      font-size: 0;
    }
    header select {
      font-size: 14px;
    }
    header label:has(#topic) {
      flex: 1 1 120px;
    }
    #topic {
      width: 100%;
    }
    #jump,
    #filter,
    #pause {
      order: 1;
    }
    #filter {
      flex: 1 1 80px;
      width: 0;
    }
    #bars {
      flex-wrap: nowrap;
      padding: 8px 10px;
      white-space: nowrap;
    }
    .titles .partition {
      font-size: 0;
    }
    .row :is(.time, .headers),
    #keys {
      display: none;
    }
  }
`
