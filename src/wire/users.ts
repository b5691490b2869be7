// AlterUserScramCredentials with a condition, which Kafka's request lacks. The condition is a
// tagged field, so Kafka and older brokers ignore it, and other clients need not know it.
import {
  alterUserScramCredentialsRequest as plain,
  alterUserScramCredentialsResponse as response,
  type AlterUserScramCredentialsRequest,
} from './messages/51-alter-user-scram-credentials.ts'
import type { Schema } from './schema.ts'

/** The values of `condition`. */
export const UserCondition = { NONE: 0, ABSENT: 1, PRESENT: 2 } as const

/** The request. Its condition holds for each user. */
export const alterUsersRequest: Schema<
  AlterUserScramCredentialsRequest & { readonly condition: number }
> = {
  ...(plain as Schema<never>),
  fields: [...plain.fields, ['condition', 'int8', { tag: 10_000 }]],
}

/** The response, which is Kafka's. */
export const alterUsersResponse: typeof response = response
