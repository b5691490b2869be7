// Hands a whole request on to a broker's own gateway and its answer back, as it comes. A Worker may
// ask others only so often for one request, and only six may owe it an answer at a time. An answer
// that stays open, or that takes many reads, would soon be out of requests there, and one long poll
// for each partition would leave none for the others. A broker has no such limits.
import type { Context } from 'hono'
import { KafkaError } from '../../src/base/errors.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { isUnanswered } from '../bucket/seam-upstream.ts'
import { answerBehind, notGateway, type Answer } from './answers.ts'
import type { Brokers, Question } from './brokers.ts'

/** What of a request its answer follows from. Proofs of who asks are never among it. */
export interface Relayed {
  /** Parameters of the URL. */
  readonly parameters: readonly string[]
  readonly headers: readonly string[]
  /** A header that every such answer of a gateway has, and how it begins. */
  readonly sign: readonly [string, string]
}

/** Headers that belong to one connection, or to who may see the answer. */
const OWN = /^(connection|keep-alive|transfer-encoding|content-length|date|vary|access-control-.*)$/

/** Brokers that answer whole requests. */
export class Relay {
  readonly #brokers: Pick<Brokers, 'ask'>
  /** What there is while no broker answers; null where that is nothing. */
  readonly archived: Upstream | null

  constructor(brokers: Pick<Brokers, 'ask'>, archived: Upstream | null) {
    this.#brokers = brokers
    this.archived = archived
  }

  /** A broker's answer to a GET; null when none can answer now. */
  async answer({ req }: Context, what: Relayed): Promise<Response | null> {
    try {
      const answer = await this.#ask({ method: 'GET', ...copyOf(req, what) }, what)
      if (req.method === 'HEAD') await answer.body?.cancel()
      return answer
    } catch (error) {
      if (isUnanswered(error)) return null
      throw error
    }
  }

  /** A broker's answer to a POST of `body`. Throws as an append does. */
  post({ req }: Context, what: Relayed, body: Uint8Array): Promise<Response> {
    return this.#ask({ method: 'POST', ...copyOf(req, what), body }, what)
  }

  /** What a broker answers or refuses, as it said that. */
  async #ask(
    question: Omit<Question, 'isOpen' | 'call'>,
    { sign: [name, text] }: Relayed,
  ): Promise<Response> {
    try {
      const answer = await this.#brokers.ask({ ...question, isOpen: true, call: {} })
      if (answer.headers.get(name)?.startsWith(text) === true) return handedOn(answer)
      // Its connection is one of the six that a Worker has.
      void answer.coming?.cancel().catch(() => undefined)
    } catch (error) {
      const refusal = answerBehind(error)
      if (refusal !== null && error instanceof KafkaError && !isUnanswered(error)) {
        return handedOn(refusal)
      }
      throw error
    }
    throw notGateway(question.method !== 'GET')
  }
}

/** What of a request goes to a broker. */
function copyOf(
  req: Context['req'],
  { parameters, headers: names }: Relayed,
): Pick<Question, 'path' | 'more'> {
  const query = new URLSearchParams()
  for (const name of parameters) {
    for (const value of req.queries(name) ?? []) query.append(name, value)
  }
  const more: Record<string, string> = {}
  for (const name of names) {
    const value = req.header(name)
    if (value !== undefined) more[name] = value
  }
  return { path: `${new URL(req.url).pathname}?${query}`, more }
}

function handedOn({ status, headers, body, coming }: Answer): Response {
  const kept = [...headers].filter(([name]) => !OWN.test(name))
  const whole = body as Uint8Array<ArrayBuffer>
  return new Response(coming === undefined ? whole : coming, { status, headers: kept })
}
