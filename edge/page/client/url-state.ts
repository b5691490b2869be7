// Tail page script: keeps the position in the controls and in the URL fragment, so that users can
// share a link to it. Browsers do not send the fragment to servers.

/** The JavaScript source of this part. */
export const PLACE_SCRIPT = String.raw`
/** Maximum partitions of one stream. */
const PARTITIONS_MAX = 256

/** Writes the place into the URL. */
function remember() {
  const place = new URLSearchParams({ topic: topicSelect.value })
  if (partitionSelect.value !== 'all') place.set('partition', partitionSelect.value)
  const where = whereSelect.value
  if (where === 'offset') place.set('offset', offsetInput.value)
  else if (where === 'time') place.set('time', timeInput.value)
  else if (where === 'start') place.set('from', 'start')
  history.replaceState(null, '', '#' + place)
}

/** Sets the controls by the URL; returns the topic that it names. */
function recall() {
  const place = new URLSearchParams(location.hash.slice(1))
  const name = place.get('topic')
  if (name !== null && topics.some((topic) => topic.name === name)) topicSelect.value = name
  listPartitions()
  const partition = place.get('partition')
  if (partition !== null && Number(partition) < (topicNow()?.partitions ?? 0)) {
    partitionSelect.value = String(Number(partition))
  }
  offsetInput.value = place.get('offset') ?? ''
  timeInput.value = place.get('time') ?? ''
  const isAt = offsetInput.value !== '' ? 'offset' : timeInput.value !== '' ? 'time' : null
  whereSelect.value = isAt ?? (place.get('from') === 'start' ? 'start' : 'end')
  showInputs()
  return name
}

function showInputs() {
  offsetInput.hidden = offsetInput.disabled = whereSelect.value !== 'offset'
  timeInput.hidden = timeInput.disabled = whereSelect.value !== 'time'
}

/** Fills the topic list and keeps the selection if that topic still exists. */
function listTopics() {
  const chosen = topicSelect.value
  topicSelect.replaceChildren(...topics.map(({ name }) => new Option(name)))
  if (topics.some(({ name }) => name === chosen)) topicSelect.value = chosen
}

function listPartitions() {
  const count = topicNow()?.partitions ?? 0
  const all = count > PARTITIONS_MAX ? 'First ' + PARTITIONS_MAX : 'All ' + count
  const options = Array.from({ length: count }, (_, index) => new Option(String(index)))
  if (count !== 1) options.unshift(new Option(all, 'all'))
  partitionSelect.replaceChildren(...options)
}
`
