// The errors of Confluent's REST API. Clients match their codes, and some match their texts.

/** A refused request. The first three digits of `code` are the HTTP status. */
export class RegistryError extends Error {
  override name = 'RegistryError'
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }
}

/** The codes. Confluent's registry reports an incompatible schema with the bare status. */
export const Code = {
  BAD_REQUEST: 400,
  NO_SUBJECT: 40401,
  NO_VERSION: 40402,
  NO_SCHEMA: 40403,
  SUBJECT_DELETED: 40404,
  SUBJECT_NOT_DELETED: 40405,
  VERSION_DELETED: 40406,
  VERSION_NOT_DELETED: 40407,
  NO_CONFIG: 40408,
  NO_MODE: 40409,
  INCOMPATIBLE: 409,
  INVALID_SCHEMA: 42201,
  INVALID_VERSION: 42202,
  INVALID_LEVEL: 42203,
  INVALID_MODE: 42204,
  NOT_PERMITTED: 42205,
  REFERENCED: 42206,
  INVALID_SUBJECT: 42208,
  TOO_LARGE: 42209,
} as const

/** Throws a RegistryError. */
export function refuse(code: keyof typeof Code, message: string): never {
  throw new RegistryError(Code[code], message)
}
