// Tail page script: the detail panel for one record. It pretty-prints JSON, shows binary data as
// hex and marks truncated values.

/** The JavaScript source of this part. */
export const DETAIL_SCRIPT = String.raw`
const VALUE_CHARACTERS = 200_000
const VALUE_BYTES = 4_096

/** @param {Bytes} bytes */
function formatValue(bytes) {
  if (bytes === null || bytes === '') return { kind: bytes === null ? 'null' : 'empty', text: '' }
  if (typeof bytes !== 'string') {
    const digits = hexOf(bytes.base64, VALUE_BYTES)
    return { kind: 'bytes', text: digits.replaceAll(/(.{47}) /g, '$1\n') }
  }
  const cut = bytes.slice(0, VALUE_CHARACTERS)
  if (cut.length < bytes.length) {
    return {
      kind: 'the first ' + VALUE_CHARACTERS + ' of ' + bytes.length + ' characters',
      text: cut,
    }
  }
  // JSON.parse would round numbers of 16 digits or more, so show such values as text.
  if (!/^\s*[[{]/.test(bytes) || /\d{16}/.test(bytes)) return { kind: 'text', text: bytes }
  try {
    return { kind: 'JSON', text: JSON.stringify(JSON.parse(bytes), null, 2) }
  } catch {
    return { kind: 'text', text: bytes }
  }
}

/** Creates a link to the raw value. @param {LogRecord} record */
function rawLink({ partition, offset }) {
  const link = document.createElement('a')
  const path =
    pathOf(topicSelect.value) + '/partitions/' + partition + '/records?format=raw&offset='
  link.href = path + offset
  link.target = '_blank'
  link.textContent = 'raw'
  return link
}

/** Shows a record in the panel. @param {HTMLElement} panel @param {LogRecord} record */
function showDetail(panel, record) {
  const facts = element('dl', '')
  const add = (/** @type {string} */ name, /** @type {string} */ text) =>
    facts.append(element('dt', '', name), element('dd', '', text))
  add('Partition', String(record.partition))
  add('Offset', String(record.offset))
  const { localStart = 0 } = bounds.get(record.partition) ?? {}
  if (record.offset < localStart) add('Read from', 'the archive')
  if (record.timestamp >= 0) add('Time', new Date(record.timestamp).toISOString())
  add('Key', record.key === null ? 'null' : textOf(record.key))
  const parts = [facts]
  if (record.headers.length > 0) {
    const headers = element('dl', '')
    for (const [name, value] of record.headers) {
      headers.append(element('dt', '', textOf(name)), element('dd', '', textOf(value)))
    }
    parts.push(element('h3', '', 'Headers'), headers)
  }
  const { kind, text } = formatValue(record.value)
  const title = element('h3', '', 'Value')
  title.append(element('small', '', kind))
  // A link cannot send the API key.
  if (record.value !== null && apiKey === '') title.append(rawLink(record))
  parts.push(title)
  if (text !== '') parts.push(element('pre', '', text))
  panel.replaceChildren(...parts)
}
`
