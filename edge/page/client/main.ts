// Tail page script: the controls and their effect on the reader and the list. This part runs last
// and holds the page's state, which the other parts read.

/** The JavaScript source of this part. */
export const MAIN_SCRIPT = String.raw`
const BOUNDS_MS = 2_000
const HOUR_MS = 3_600_000
/** Records that are read ahead of those in view. */
const AHEAD = 1_000
/** Earlier records that are shown with the latest. */
const RECENT = 200

/** @template {HTMLElement} T @param {string} id @param {new () => T} kind @returns {T} */
function part(id, kind) {
  const found = document.getElementById(id)
  if (found instanceof kind) return found
  throw new Error('There is no ' + id)
}

const topicSelect = part('topic', HTMLSelectElement)
const partitionSelect = part('partition', HTMLSelectElement)
const whereSelect = part('where', HTMLSelectElement)
const offsetInput = part('offset', HTMLInputElement)
const timeInput = part('time', HTMLInputElement)
const filterInput = part('filter', HTMLInputElement)
const pauseButton = part('pause', HTMLButtonElement)
const latestButton = part('latest', HTMLButtonElement)
const bars = part('bars', HTMLElement)
const notice = part('notice', HTMLElement)
const keyForm = part('key-form', HTMLFormElement)
const empty = part('empty', HTMLElement)
const detail = part('detail', HTMLElement)
const detailBody = part('detail-body', HTMLElement)
const stateText = part('state', HTMLElement)
const countText = part('count', HTMLElement)
part('origin', HTMLElement).textContent = new URL('.', location.href).href.replace(/\/$/, '')

const grouped = new Intl.NumberFormat('en')
const numberText = (/** @type {number} */ value) => grouped.format(value)

const records = new Records()
const list = new List(records, {
  scroller: part('list', HTMLElement),
  rows: part('rows', HTMLElement),
  changed: () => {
    reader?.wake()
    detail.hidden = list.selected === null
    part('main', HTMLElement).classList.toggle('beside', !detail.hidden)
    if (list.selected !== null) showDetail(detailBody, list.selected)
  },
})

/** @type {{ name: string, partitions: number }[]} */
let topics = []
/** @type {Reader | null} */
let reader = null
/**
 * Log start, log end and local log start of each partition.
 * @type {Map<number, { start: number, end: number, localStart?: number }>}
 */
let bounds = new Map()
let state = 'stopped'
let isPaused = false
/** Records since the last status update, and records per second. */
let taken = 0
let rate = 0
/** Counts jumps, so that responses to an earlier jump can be ignored. */
let jumps = 0

const topicNow = () => topics.find(({ name }) => name === topicSelect.value) ?? null

/** Numbers of the chosen partitions. */
function partitionsNow() {
  const count = topicNow()?.partitions ?? 0
  if (partitionSelect.value !== 'all') return [Number(partitionSelect.value)]
  return Array.from({ length: Math.min(count, PARTITIONS_MAX) }, (_, index) => index)
}

/** Shows a notice, or hides it if called without arguments. */
function notify(title = '', text = '', isError = false) {
  notice.hidden = title === '' && text === ''
  notice.classList.toggle('error', isError)
  notice.replaceChildren(element('strong', '', title), element('span', '', text))
}

/** @param {unknown} error */
function failed(error) {
  const problem =
    error instanceof Problem ? error : new Problem(0, 'Something failed', String(error))
  keyForm.hidden = problem.status !== 401
  if (keyForm.hidden) {
    notify(problem.title, problem.message, true)
    return
  }
  if (apiKey === '') notify('This gateway requires an API key or token.')
  else notify('This key is not known here.', 'It may be out of date.', true)
  part('key', HTMLInputElement).focus()
}

/** Resolves the start offset of a partition. @param {{ start: number, end: number }} range */
async function positionOf(/** @type {number} */ partition, range) {
  const where = whereSelect.value
  if (where === 'start') return range.start
  if (where === 'offset')
    return Math.min(Math.max(offsetInput.valueAsNumber, range.start), range.end)
  if (where !== 'time') {
    // Include recent records, so that the list does not start empty.
    return Math.max(range.start, range.end - Math.ceil(RECENT / partitionsNow().length))
  }
  const time = new Date(timeInput.value).getTime()
  const path = pathOf(topicSelect.value) + '/partitions/' + partition + '/offset?time=' + time
  return (await fetchJson(path)).offset
}

/** Restarts reading at the position that the controls select. */
async function jump() {
  const jumped = ++jumps
  reader?.stop()
  reader = null
  const topic = topicNow()
  if (topic === null) return
  document.title = topic.name + ' · Stratalog'
  remember()
  setPaused(false)
  keyForm.hidden = true
  notify()
  records.clear()
  list.select(null)
  list.toStart()
  list.isFollowing = whereSelect.value === 'end'
  state = 'opening'
  // Records do not count as live until the next status update.
  stateText.className = 'idle'
  try {
    const found = await Promise.all(
      partitionsNow().map(async (partition) => {
        const range = await fetchJson(pathOf(topic.name) + '/partitions/' + partition)
        return { partition, range, at: await positionOf(partition, range) }
      }),
    )
    if (jumped !== jumps) return
    bounds = new Map(found.map(({ partition, range }) => [partition, range]))
    const asked = offsetInput.valueAsNumber
    if (whereSelect.value === 'offset' && found.every(({ at }) => at !== asked)) {
      notify('Offset ' + asked + ' is not there.', 'These are the nearest records to it.')
    }
    start(new Map(found.map(({ partition, at }) => [partition, at])))
  } catch (error) {
    if (jumped !== jumps) return
    state = 'stopped'
    failed(error)
  }
}

/** @param {Map<number, number>} positions */
function start(positions) {
  const mine = new Reader(topicSelect.value, positions, {
    take: (added) => {
      // Catch-up reads would distort the produce rate.
      if (stateText.className === 'live') taken += added.length
      list.dropped(records.add(added))
      if (records.shown.length > 0) empty.hidden = true
      if (list.isAtEnd && isLive()) list.isFollowing = true
      list.draw()
    },
    hasRoom: () => list.isFollowing || list.rowsBelow < AHEAD,
    onState: (now, problem) => {
      if (mine !== reader) return
      state = now
      if (problem) failed(problem)
      else if (notice.classList.contains('error')) notify()
    },
    gap: (text) => notify('Some records are missing.', text),
  })
  reader = mine
  void mine.run()
}

/** Records between the reader and the ends of its partitions, as far as they are known. */
function behind() {
  let sum = 0
  for (const [partition, at] of reader?.positions ?? []) {
    sum += Math.max(0, (bounds.get(partition)?.end ?? 0) - at)
  }
  return sum
}

/** Whether the reader lags by at most one second of records. */
const isLive = () => behind() <= rate

function setPaused(/** @type {boolean} */ wanted) {
  isPaused = wanted
  pauseButton.textContent = wanted ? 'Resume' : 'Pause'
  pauseButton.setAttribute('aria-pressed', String(wanted))
}

function togglePause() {
  if (reader === null) return
  setPaused(!isPaused)
  if (isPaused) reader.stop()
  else start(reader.positions)
}

/** Polls the partition bounds and the topic list. */
async function watchBounds() {
  for (;;) {
    await pause(BOUNDS_MS)
    const topic = topicNow()
    if (topic === null && keyForm.hidden) await open()
    if (topic === null || document.hidden || state === 'waiting') continue
    for (const partition of partitionsNow().slice(0, BARS_MAX)) {
      const path = pathOf(topic.name) + '/partitions/' + partition
      // The reader reports errors.
      const range = await fetchJson(path).catch(() => null)
      if (range === null || topic !== topicNow()) break
      bounds.set(partition, range)
    }
    const found = await fetchJson('v1/topics').catch(() => topics)
    // Do not change the topic list while it has focus.
    if (document.activeElement === topicSelect || found.length === 0) continue
    const isSame = found.map(({ name }) => name).join() === topics.map(({ name }) => name).join()
    topics = found
    if (!isSame) listTopics()
  }
}

/** Loads the topics and starts reading. */
async function open() {
  try {
    topics = await fetchJson('v1/topics')
  } catch (error) {
    failed(error)
    return
  }
  keyForm.hidden = true
  notify()
  listTopics()
  document.body.classList.toggle('closed', topics.length === 0)
  document.body.classList.toggle('without-topics', topics.length === 0)
  if (topics.length === 0) return
  await follow()
}

/** Jumps to the position in the URL. */
function follow() {
  const wanted = recall()
  const jumped = jump()
  if (wanted !== null && wanted !== topicSelect.value) {
    notify('There is no topic ' + wanted + '.', 'Choose one of those above.')
  }
  return jumped
}

/** Scrolls to the end, or jumps there if the reader lags. */
function toLatest() {
  if (reader !== null && !isPaused && isLive()) {
    list.toEnd()
    return
  }
  whereSelect.value = 'end'
  showInputs()
  void jump()
}

topicSelect.addEventListener('change', () => {
  listPartitions()
  whereSelect.value = 'end'
  showInputs()
  void jump()
})
partitionSelect.addEventListener('change', () => void jump())
whereSelect.addEventListener('change', () => {
  showInputs()
  if (whereSelect.value === 'offset') offsetInput.focus()
  else if (whereSelect.value === 'time') {
    if (timeInput.value === '') timeInput.value = timeOf(Date.now() - HOUR_MS).slice(0, 19)
    timeInput.focus()
  } else void jump()
})
part('jump', HTMLFormElement).addEventListener('submit', (event) => {
  event.preventDefault()
  void jump()
})
keyForm.addEventListener('submit', (event) => {
  event.preventDefault()
  apiKey = part('key', HTMLInputElement).value.trim()
  void open()
})
filterInput.addEventListener('input', () => {
  records.filter = filterInput.value
  list.filtered()
  reader?.wake()
})
pauseButton.addEventListener('click', togglePause)
latestButton.addEventListener('click', toLatest)
part('close', HTMLButtonElement).addEventListener('click', () => list.select(null))
window.addEventListener('hashchange', () => void follow())
document.addEventListener('keydown', (event) => {
  const isTyping =
    event.target instanceof Element && event.target.matches('input, select, button, a')
  if (event.key === 'Escape' && list.selected !== null) list.select(null)
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return
  if (event.key === ' ') togglePause()
  else if (event.key === '/') filterInput.focus()
  else if (event.key === 'End') toLatest()
  else return
  event.preventDefault()
})

document.body.classList.add('closed')
setInterval(drawStatus, STATUS_MS)
void watchBounds()
void open()
`
