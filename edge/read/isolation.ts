// The `isolation` parameter of reads. It is part of the URL, so caches keep the two levels apart.
// The upstream applies it, and routes only pass it on.
import type { Context } from 'hono'
import { UNCOMMITTED, type Call } from '../../src/ports/upstream.ts'
import { badRequest } from '../problems.ts'
import type { Parameter } from '../route.ts'

const LEVELS = ['read_committed', 'read_uncommitted']

/** The parameter's description. */
export const ISOLATION: Parameter = {
  name: 'isolation',
  in: 'query',
  description: "'read_uncommitted' includes the records of open and aborted transactions",
  schema: { enum: LEVELS, default: 'read_committed' },
}

/** Returns the call options of a level. Throws a 400 problem for an unknown one. */
export function parseIsolation(text = 'read_committed'): Call {
  if (!LEVELS.includes(text)) throw badRequest(`'isolation' must be one of ${LEVELS.join(', ')}.`)
  return text === 'read_committed' ? {} : UNCOMMITTED
}

/** Returns the call options for the request's level. */
export const isolationOf = ({ req }: Context): Call => parseIsolation(req.query('isolation'))
