// The HTML of the tail page. The script inserts record data only as text.
const html = String.raw

/** The body of the page. */
export const TAIL_MARKUP = html`
  <header>
    <h1 class="brand">Stratalog</h1>
    <label
      >Topic
      <select id="topic"></select
    ></label>
    <label
      >Partition
      <select id="partition"></select
    ></label>
    <form id="jump">
      <label>
        From
        <select id="where">
          <option value="end">the latest</option>
          <option value="start">the beginning</option>
          <option value="offset">an offset</option>
          <option value="time">a time</option>
        </select>
      </label>
      <input id="offset" type="number" min="0" step="1" required hidden aria-label="Offset" />
      <input
        id="time"
        type="datetime-local"
        step="1"
        required
        hidden
        aria-label="Time, in your zone"
      />
      <button>Go</button>
    </form>
    <input
      id="filter"
      type="search"
      placeholder="Filter by text"
      aria-label="Show only records with this text"
    />
    <button id="pause" aria-pressed="false">Pause</button>
    <a href="docs">API</a>
  </header>
  <ul id="bars" aria-label="Where partitions begin and end"></ul>
  <div id="notices">
    <div id="notice" role="alert" hidden></div>
    <form id="key-form" hidden>
      <label>
        API key or token, or user:password
        <input id="key" type="password" autocomplete="off" required />
      </label>
      <button>Use it</button>
    </form>
  </div>
  <main id="main">
    <div id="table">
      <div class="row titles" aria-hidden="true">
        <span class="time">Time</span>
        <span class="partition">Part.</span>
        <span class="offset">Offset</span>
        <span class="key">Key</span>
        <span class="value">Value</span>
        <span class="headers">Headers</span>
      </div>
      <div id="list" tabindex="0" role="listbox" aria-label="Records">
        <div id="rows" role="presentation"></div>
      </div>
      <div id="empty"></div>
      <div id="welcome">
        <h2>No topics yet</h2>
        <p>Make one and write a first record:</p>
        <pre>
HTTP=<span id="origin"></span>
curl -X PUT $HTTP/v1/topics/greetings
curl $HTTP/v1/topics/greetings/records --json '[{"value": "hello"}]'</pre>
      </div>
    </div>
    <aside id="detail" aria-label="The chosen record" hidden>
      <button id="close">Close</button>
      <div id="detail-body"></div>
    </aside>
  </main>
  <footer>
    <span id="state" role="status"></span>
    <span id="count"></span>
    <button id="latest" hidden>To the latest</button>
    <span id="keys"><kbd>Space</kbd> pause <kbd>/</kbd> filter <kbd>End</kbd> latest</span>
  </footer>
`
