// Tail page script: the status display. Several times a second it shows the partition bounds, the
// read progress and the reason for an empty list.

/** The JavaScript source of this part. */
export const STATUS_SCRIPT = String.raw`
/** Partitions whose bounds are shown and kept up to date. */
const BARS_MAX = 24
const STATUS_MS = 250

/** Recent samples of records per second. @type {number[]} */
const rates = []

/** Draws each partition's offset range and read progress. */
function drawBars() {
  const shown = [...bounds].slice(0, BARS_MAX)
  while (bars.children.length > shown.length) bars.lastElementChild?.remove()
  while (bars.children.length < shown.length) {
    const bar = element('li', '')
    const names = ['b', 'span', 'i', 'span', 'span']
    bar.append(...names.map((name) => element(name, '')))
    bars.append(bar)
  }
  const more = bounds.size - shown.length
  // With many partitions, show only their numbers and move the rest to a tooltip.
  const isMany = shown.length > 8
  bars.classList.toggle('many', isMany)
  bars.dataset.more = more > 0 ? 'and ' + more + ' more' : ''
  shown.forEach(([partition, { start, end, localStart = start }], index) => {
    const at = Math.max(reader?.positions.get(partition) ?? start, start)
    const last = Math.max(end, at)
    const [name, first, line, behindIt, archived] = bars.children[index].children
    const share = last === start ? 0 : (at - start) / (last - start)
    const cold = localStart > start ? numberText(localStart - start) + ' archived' : ''
    const title = isMany ? String(partition) : 'Partition ' + partition
    const texts = [title, numberText(start), '', numberText(last), cold]
    ;[name, first, line, behindIt, archived].forEach((one, which) => {
      if (one.textContent !== texts[which]) one.textContent = texts[which]
    })
    if (line instanceof HTMLElement) {
      line.style.setProperty('--read', String(share))
      const coldShare = last === start ? 0 : (localStart - start) / (last - start)
      line.style.setProperty('--cold', String(coldShare))
    }
    const what = last === start ? 'is empty' : 'has offsets ' + start + ' to ' + (last - 1)
    bars.children[index].setAttribute('title', 'Partition ' + partition + ' ' + what)
  })
}

function stateNow() {
  if (isPaused) return ['paused', 'Paused']
  if (state === 'waiting') return ['failing', 'Trying again']
  if (state !== 'reading') return ['idle', state === 'opening' ? 'Opening' : 'Stopped']
  if (isLive()) return ['live', 'Live']
  const isHolding = !list.isFollowing && list.rowsBelow >= AHEAD
  return ['behind', isHolding ? 'Scroll down for more' : 'Reading']
}

function emptyText() {
  if (topics.length === 0) return null
  if (records.all.length > 0)
    return [
      'None of these records has that text',
      'The filter looks into keys, values and headers.',
    ]
  const count = [...bounds.values()].reduce((sum, { start, end }) => sum + end - start, 0)
  if (state !== 'reading' || behind() > 0) return ['', '']
  if (count === 0) return ['No records yet', 'They will show here as soon as they are written.']
  return ['Nothing from here on yet', 'New records will show here; there are earlier ones.']
}

/** Updates the elements that need no redraw per frame. */
function drawStatus() {
  const [kind, text] = stateNow()
  stateText.className = kind
  if (stateText.textContent !== text) stateText.textContent = text
  const { all, shown, filter } = records
  const held = numberText(shown.length) + (filter === '' ? '' : ' of ' + numberText(all.length))
  rates.push(taken * (1_000 / STATUS_MS))
  if (rates.length > 8) rates.shift()
  rate = Math.round(rates.reduce((sum, one) => sum + one, 0) / rates.length)
  const parts = [held + ' records']
  if (!isLive()) parts.push(numberText(behind()) + ' to come')
  if (rate > 0) parts.push(numberText(rate) + ' a second')
  countText.textContent = parts.join(', ')
  taken = 0
  latestButton.hidden = reader === null || (kind === 'live' && list.isFollowing)
  empty.hidden = shown.length > 0
  const message = emptyText()
  if (!empty.hidden && message !== null) {
    const [title, advice] = message
    if (empty.firstElementChild?.textContent !== title) {
      empty.replaceChildren(element('h2', '', title), element('p', '', advice))
    }
  }
  drawBars()
}
`
