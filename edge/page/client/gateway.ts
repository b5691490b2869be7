// Tail page script: requests to the gateway and parsing of server-sent events. It uses `fetch`,
// because EventSource can neither send an API key nor apply backpressure.

/** The JavaScript source of this part. */
export const GATEWAY_SCRIPT = String.raw`
/** A key, a token or user:password. It is kept only in memory. */
let apiKey = ''

function authorization() {
  if (!apiKey.includes(':')) return 'Bearer ' + apiKey
  return 'Basic ' + btoa(String.fromCharCode(...new TextEncoder().encode(apiKey)))
}

/** A problem response or a network failure. */
class Problem extends Error {
  /** @param {number} status @param {string} title @param {string} detail */
  constructor(status, title, detail) {
    super(detail)
    this.status = status
    this.title = title
  }
}

/** @param {string} path @param {AbortSignal} [signal] */
async function request(path, signal) {
  /** @type {Record<string, string>} */
  const headers = apiKey === '' ? {} : { authorization: authorization() }
  const response = await fetch(path, { headers, signal }).catch((error) => {
    if (signal?.aborted) throw error
    throw new Problem(0, 'The gateway does not answer', 'It may be starting, or out of reach.')
  })
  if (response.ok) return response
  const problem = await response.json().catch(() => ({}))
  const title = problem.title ?? 'The gateway answered ' + response.status
  throw new Problem(response.status, title, problem.detail ?? 'Its log may say why.')
}

/** @param {string} path @param {AbortSignal} [signal] */
const fetchJson = async (path, signal) => (await request(path, signal)).json()

/** Yields the name and data of each event. @param {Response} response */
async function* eventsOf(response) {
  if (response.body === null) return
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  let text = ''
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    // The first line break may be in the previous chunk.
    let searched = Math.max(0, text.length - 1)
    text += value
    for (let end; (end = text.indexOf('\n\n', searched)) >= 0; searched = 0) {
      const event = eventOf(text.slice(0, end))
      text = text.slice(end + 2)
      if (event !== null) yield event
    }
  }
}

/** @param {string} text */
function eventOf(text) {
  let name = 'records'
  let data = null
  for (const line of text.split('\n')) {
    if (line.startsWith('event: ')) name = line.slice(7)
    if (line.startsWith('data: ')) data = JSON.parse(line.slice(6))
  }
  return data === null ? null : { name, data }
}
`
