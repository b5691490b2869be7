// AlterAccess ends or restores the access of a user or a certificate. Like the APIs in
// cluster-admin.ts, it is Stratalog's own and is not advertised.
import type { AccessResult, Reach } from '../ports/admin/security.ts'
import { createAclsResponse, type CreateAclsResponse } from './messages/30-create-acls.ts'
import { deleteAclsResponse, type DeleteAclsResponse } from './messages/31-delete-acls.ts'
import {
  expireDelegationTokenResponse,
  type ExpireDelegationTokenResponse,
} from './messages/40-expire-delegation-token.ts'
import type { Schema } from './schema.ts'

const ALTER_ACCESS = { key: 1006, min: 0, max: 0, flexibleFrom: 0 }

/** AlterAccessRequest, version 0. See `AccessChange`. */
export const alterAccessRequest: Schema<{ readonly action: string; readonly subject: string }> = {
  name: 'AlterAccessRequest',
  ...ALTER_ACCESS,
  fields: [
    ['action', 'string'],
    ['subject', 'string'],
  ],
}

/** AlterAccessResponse, version 0. */
export const alterAccessResponse: Schema<
  AccessResult & { readonly errorCode: number; readonly errorMessage: string | null }
> = {
  name: 'AlterAccessResponse',
  ...ALTER_ACCESS,
  fields: [
    ['errorCode', 'int16'],
    ['isUnknown', 'bool'],
    ['errorMessage', 'string', { nullFrom: 0, default: null }],
    ['unconfirmed', '[]int32'],
  ],
}

/** Adds the brokers that lack a change to a response of Kafka. Other clients skip the tag. */
export const withReach = <Response>(
  plain: Schema<Response>,
  from = 0,
): Schema<Response & Reach> => ({
  ...(plain as Schema<never>),
  fields: [...plain.fields, ['unconfirmed', '[]int32', { tag: 10_000, from }]],
})

/** ExpireDelegationTokenResponse. After a removal it names the brokers that may have the token. */
export const expireTokenResponse: Schema<ExpireDelegationTokenResponse & Reach> = withReach(
  expireDelegationTokenResponse,
  2,
)

/** CreateAclsResponse, with the brokers that may lack a restriction. */
export const createdAclsResponse: Schema<CreateAclsResponse & Reach> = withReach(
  createAclsResponse,
  2,
)

/** DeleteAclsResponse, with the brokers that may still have the ACLs. */
export const deletedAclsResponse: Schema<DeleteAclsResponse & Reach> = withReach(
  deleteAclsResponse,
  2,
)
