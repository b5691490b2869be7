// Tail page script: a virtual list that creates only the visible rows. It draws at most once per
// frame. It follows new records until the user scrolls up.

/** The JavaScript source of this part. */
export const LIST_SCRIPT = String.raw`
const ROW_PX = 26
/** Rows beyond the visible ones, on both sides. */
const SPARE_ROWS = 6
/** Maximum characters shown in a cell. */
const CELL_CHARACTERS = 400

const two = (/** @type {number} */ value) => String(value).padStart(2, '0')

/** Formats a timestamp as local time with milliseconds. */
function timeOf(/** @type {number} */ ms) {
  if (ms < 0) return 'no time'
  const date = new Date(ms)
  const day = [date.getFullYear(), two(date.getMonth() + 1), two(date.getDate())].join('-')
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(':')
  return day + ' ' + time + '.' + String(date.getMilliseconds()).padStart(3, '0')
}

/** Creates an element with text in it, never markup. */
function element(/** @type {string} */ tag, /** @type {string} */ name, text = '') {
  const made = document.createElement(tag)
  if (name !== '') made.className = name
  made.textContent = text
  return made
}

/**
 * A row that shows one record after another.
 * @typedef {{ row: HTMLElement, cells: HTMLElement[], record: LogRecord | null }} Slot
 */

class List {
  /** Whether new records keep the end in view. */
  isFollowing = true
  /** @type {LogRecord | null} */
  selected = null
  #records
  #scroller
  #rows
  #changed
  /** @type {Slot[]} */
  #pool = []
  #top = 0
  #isDue = false

  /**
   * @param {Records} records
   * @param {{ scroller: HTMLElement, rows: HTMLElement, changed: () => void }} parts
   */
  constructor(records, { scroller, rows, changed }) {
    this.#records = records
    this.#scroller = scroller
    this.#rows = rows
    this.#changed = changed
    scroller.addEventListener('scroll', () => this.#scrolled())
    scroller.addEventListener('keydown', (event) => this.#pressed(event))
    rows.addEventListener('click', (event) => this.#clicked(event))
    new ResizeObserver(() => this.draw()).observe(scroller)
  }

  /** Rows below the visible ones. */
  get rowsBelow() {
    const { scrollTop, clientHeight } = this.#scroller
    return this.#records.shown.length - Math.floor((scrollTop + clientHeight) / ROW_PX)
  }

  get isAtEnd() {
    return this.rowsBelow <= 0
  }

  /** Schedules a redraw for the next frame. */
  draw() {
    if (this.#isDue) return
    this.#isDue = true
    requestAnimationFrame(() => {
      this.#isDue = false
      this.#draw()
    })
  }

  /** Keeps the view steady after rows were removed from the top. */
  dropped(/** @type {number} */ count) {
    if (count > 0 && !this.isFollowing) this.#scrollTo(this.#top - count * ROW_PX)
  }

  toStart() {
    this.isFollowing = false
    this.#scrollTo(0)
    this.draw()
  }

  toEnd() {
    this.isFollowing = true
    this.draw()
  }

  /** Redraws after a filter change and keeps the selected record in view. */
  filtered() {
    if (!this.isFollowing) {
      const index = this.selected === null ? -1 : this.#records.shown.indexOf(this.selected)
      this.#rows.style.height = this.#records.shown.length * ROW_PX + 'px'
      this.#scrollTo(index * ROW_PX - this.#scroller.clientHeight / 2)
    }
    this.draw()
  }

  /** @param {LogRecord | null} record */
  select(record) {
    this.selected = record
    this.#changed()
    // The panel that opens below a narrow list takes room from it.
    if (record !== null) this.#show(this.#records.shown.indexOf(record))
    this.draw()
  }

  /** Scrolls no further than it takes to see this row. */
  #show(/** @type {number} */ index) {
    const top = index * ROW_PX
    const { scrollTop, clientHeight } = this.#scroller
    const isLate = top >= this.#records.shown.length * ROW_PX - clientHeight
    if (!isLate) this.isFollowing = false
    if (top >= scrollTop && top + ROW_PX <= scrollTop + clientHeight) return
    this.#scrollTo(top < scrollTop ? top : top + ROW_PX - clientHeight)
  }

  #draw() {
    const { shown } = this.#records
    this.#rows.style.height = shown.length * ROW_PX + 'px'
    if (this.isFollowing) this.#scrollTo(shown.length * ROW_PX)
    const { scrollTop, clientHeight } = this.#scroller
    const first = Math.max(0, Math.floor(scrollTop / ROW_PX) - SPARE_ROWS)
    const count = Math.ceil(clientHeight / ROW_PX) + 2 * SPARE_ROWS
    while (this.#pool.length < count) this.#pool.push(this.#newRow())
    // A record keeps its row while it is in view: few rows change when the list moves.
    for (let index = first; index < first + this.#pool.length; index++) {
      this.#fill(this.#pool[index % this.#pool.length], index)
    }
    const active = this.#pool.find(({ record }) => record !== null && record === this.selected)
    if (active === undefined) this.#scroller.removeAttribute('aria-activedescendant')
    else this.#scroller.setAttribute('aria-activedescendant', active.row.id)
  }

  #newRow() {
    const row = element('div', 'row')
    row.id = 'row-' + this.#pool.length
    row.setAttribute('role', 'option')
    const names = ['time', 'partition', 'offset', 'key', 'value', 'headers']
    const cells = names.map((name) => element('span', name))
    row.append(...cells)
    this.#rows.append(row)
    return { row, cells, record: null }
  }

  /** @param {Slot} slot @param {number} index */
  #fill(slot, index) {
    const record = this.#records.shown[index] ?? null
    const { row, cells } = slot
    row.hidden = record === null
    if (record === null) return
    row.style.transform = 'translateY(' + index * ROW_PX + 'px)'
    row.setAttribute('aria-selected', String(record === this.selected))
    row.setAttribute('aria-posinset', String(index + 1))
    row.setAttribute('aria-setsize', String(this.#records.shown.length))
    if (slot.record === record) return
    slot.record = record
    const headers = record.headers.map(([name, value]) => textOf(name) + ': ' + textOf(value))
    const texts = [
      timeOf(record.timestamp),
      String(record.partition),
      String(record.offset),
      textOf(record.key),
      record.value === null ? 'null' : textOf(record.value) || 'empty',
      headers.join(' · '),
    ]
    texts.forEach((text, at) => {
      cells[at].textContent = text.slice(0, CELL_CHARACTERS).replaceAll(/[\r\n]+/g, ' ↵ ')
    })
    cells[4].classList.toggle('null', record.value === null || record.value === '')
  }

  #scrollTo(/** @type {number} */ top) {
    this.#scroller.scrollTop = top
    this.#top = this.#scroller.scrollTop
  }

  /** Handles scrolling by the user and ignores scrolling by this class. */
  #scrolled() {
    const { scrollTop, clientHeight, scrollHeight } = this.#scroller
    if (scrollTop === this.#top) return
    // Hiding a notice also scrolls the list, but leaves it at its end.
    const isAtEnd = scrollTop + clientHeight >= scrollHeight - 1
    if (scrollTop < this.#top && !isAtEnd) this.isFollowing = false
    this.#top = scrollTop
    this.#changed()
    this.draw()
  }

  #clicked(/** @type {MouseEvent} */ { target }) {
    const row = target instanceof Element ? target.closest('.row') : null
    const slot = this.#pool.find((one) => one.row === row)
    if (slot) this.select(slot.record === this.selected ? null : slot.record)
  }

  #pressed(/** @type {KeyboardEvent} */ event) {
    const { shown } = this.#records
    const page = Math.max(1, Math.floor(this.#scroller.clientHeight / ROW_PX) - 1)
    const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page }
    const step = steps[event.key]
    if (step === undefined || shown.length === 0) return
    event.preventDefault()
    const at = this.selected === null ? -1 : shown.indexOf(this.selected)
    const inView = Math.floor((this.#scroller.scrollTop + this.#scroller.clientHeight) / ROW_PX) - 1
    const wanted = at < 0 ? inView : at + step
    const index = Math.min(Math.max(wanted, 0), shown.length - 1)
    this.isFollowing = false
    this.select(shown[index])
  }
}
`
