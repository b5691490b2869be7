// The key layout of the intake. A receipt id consists of the object's name and the request's index
// in it, so any gateway can look it up. The nonce makes the id unguessable.
//
//   intake/<topicId>/<ms since 1970>-<count>-<nonce>     records awaiting a broker
//   receipts/<topicId>/<the same name>                   their outcome
//   rejected/<topicId>/<the same name>                   permanently rejected records

/** Key prefix of undrained objects. */
export const INTAKE_PREFIX = 'intake/'
/** Key prefix of receipts. */
export const RECEIPTS_PREFIX = 'receipts/'
/** Key prefix of quarantined objects. */
export const REJECTED_PREFIX = 'rejected/'

/** The key fields of an intake object. One gateway's names sort in creation order. */
export interface IntakeName {
  /** UUID text. */
  readonly topicId: string
  /** Wall time of the gateway. */
  readonly madeMs: number
  /** A per-gateway counter. */
  readonly count: number
  /** 32 hex digits. */
  readonly nonce: string
}

const pathOf = ({ topicId, madeMs, count, nonce }: IntakeName): string =>
  `${topicId}/${String(madeMs).padStart(13, '0')}-${String(count).padStart(10, '0')}-${nonce}`

/** Key of an intake object. */
export const intakeKey = (name: IntakeName): string => INTAKE_PREFIX + pathOf(name)

/** Key of an intake object's receipts. */
export const receiptKey = (name: IntakeName): string => RECEIPTS_PREFIX + pathOf(name)

/** Key under which a rejected intake object is quarantined. */
export const rejectedKey = (name: IntakeName): string => REJECTED_PREFIX + pathOf(name)

const UUID = '[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}'
const NAME = '(\\d{13})-(\\d{10})-([0-9a-f]{32})'
const PATH = new RegExp(`^(${UUID})/${NAME}$`)
const RECEIPT = new RegExp(`^(${UUID}\\.${NAME})-(0|[1-9]\\d{0,3})$`)

/** Parses the key of an intake object, its receipts or its rejected copy. Otherwise null. */
export function parseIntakeKey(key: string): IntakeName | null {
  const prefix = [INTAKE_PREFIX, RECEIPTS_PREFIX, REJECTED_PREFIX].find((at) => key.startsWith(at))
  return prefix === undefined ? null : parsePath(key.slice(prefix.length))
}

function parsePath(path: string): IntakeName | null {
  const [, topicId = '', madeMs = '', count = '', nonce = ''] = PATH.exec(path) ?? []
  if (topicId === '') return null
  return { topicId, madeMs: Number(madeMs), count: Number(count), nonce }
}

/** Identifies one request within an intake object. */
export interface IntakePlace {
  readonly name: IntakeName
  /** Zero-based. */
  readonly index: number
}

/** Formats the URL-safe receipt id that clients receive. */
export const receiptOf = ({ name, index }: IntakePlace): string =>
  `${pathOf(name).replace('/', '.')}-${String(index)}`

/** Parses a receipt id. Returns null if it is malformed. */
export function parseReceipt(receipt: string): IntakePlace | null {
  const found = RECEIPT.exec(receipt)
  const name = parsePath(found?.[1]?.replace('.', '/') ?? '')
  return name === null ? null : { name, index: Number(found?.at(-1)) }
}
