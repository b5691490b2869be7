// The metadata records for ACLs, roles, credentials, delegation tokens and quotas, with their
// encoding. They need level 2 of `stratalog.version`. Each record sets or removes one entry, so
// applying it twice is harmless.
import type { Reader } from '../../base/reader.ts'
import type { Writer } from '../../base/writer.ts'
import type { Acl, RoleChange } from '../../security/acl/acl.ts'
import type { QuotaEntity } from '../../security/quota/quota.ts'
import type { Codecs } from '../record-fields.ts'
import {
  readList,
  readNullableText,
  readOptional,
  readText,
  writeList,
  writeNullableText,
  writeOptional,
  writeText,
} from '../record-fields.ts'

/** A SCRAM credential (RFC 5802). Bytes are in base64, because controller calls travel as JSON. */
export interface StoredCredential {
  readonly salt: string
  readonly iterations: number
  readonly storedKey: string
  readonly serverKey: string
}

/** Sets a user's credential, or removes it if `credential` is null. */
export interface CredentialChange {
  readonly user: string
  /** `SCRAM-SHA-256` or `SCRAM-SHA-512`. */
  readonly mechanism: string
  readonly credential: StoredCredential | null
}

/** A delegation token (KIP-48) without its HMAC. Times are Unix milliseconds. */
export interface StoredToken {
  readonly tokenId: string
  /** A principal, like the requester and the renewers. */
  readonly owner: string
  readonly requester: string
  readonly renewers: readonly string[]
  readonly issueMs: number
  readonly expiryMs: number
  readonly maxMs: number
}

/** A change to the security metadata. A null value removes the entry. */
export type SecurityRecord =
  | { readonly kind: 'acl'; readonly acl: Acl; readonly isPresent: boolean }
  | ({ readonly kind: 'roleMember' } & RoleChange)
  | ({ readonly kind: 'credential' } & CredentialChange)
  | { readonly kind: 'secret'; readonly name: string; readonly value: string | null }
  | { readonly kind: 'token'; readonly token: StoredToken }
  | { readonly kind: 'removeToken'; readonly tokenId: string }
  | {
      readonly kind: 'quota'
      readonly entity: QuotaEntity
      readonly key: string
      readonly value: number | null
    }

const writeCredential = (writer: Writer, credential: StoredCredential): void => {
  writeText(writer, credential.salt)
  writer.uvarint(credential.iterations)
  writeText(writer, credential.storedKey)
  writeText(writer, credential.serverKey)
}

const readCredential = (reader: Reader): StoredCredential => ({
  salt: readText(reader),
  iterations: reader.uvarint(),
  storedKey: readText(reader),
  serverKey: readText(reader),
})

/** The codecs of the security records. Their tags continue those of records.ts. */
export const SECURITY_CODECS: Codecs<SecurityRecord> = {
  acl: {
    tag: 17,
    version: 0,
    write: (writer, { acl, isPresent }) => {
      writer.int8(acl.resourceType)
      writeText(writer, acl.resourceName)
      writer.int8(acl.patternType)
      writeText(writer, acl.principal)
      writeText(writer, acl.host)
      writer.int8(acl.operation)
      writer.int8(acl.permission)
      writer.bool(isPresent)
    },
    read: (reader) => ({
      kind: 'acl',
      acl: {
        resourceType: reader.int8(),
        resourceName: readText(reader),
        patternType: reader.int8(),
        principal: readText(reader),
        host: readText(reader),
        operation: reader.int8(),
        permission: reader.int8(),
      },
      isPresent: reader.bool(),
    }),
  },
  roleMember: {
    tag: 18,
    version: 0,
    write: (writer, record) => {
      writeText(writer, record.role)
      writeText(writer, record.principal)
      writer.bool(record.isMember)
    },
    read: (reader) => ({
      kind: 'roleMember',
      role: readText(reader),
      principal: readText(reader),
      isMember: reader.bool(),
    }),
  },
  credential: {
    tag: 19,
    version: 0,
    write: (writer, record) => {
      writeText(writer, record.user)
      writeText(writer, record.mechanism)
      writeOptional(writer, record.credential, writeCredential)
    },
    read: (reader) => ({
      kind: 'credential',
      user: readText(reader),
      mechanism: readText(reader),
      credential: readOptional(reader, readCredential),
    }),
  },
  token: {
    tag: 20,
    version: 0,
    write: (writer, { token }) => {
      writeText(writer, token.tokenId)
      writeText(writer, token.owner)
      writeText(writer, token.requester)
      writeList(writer, token.renewers, (renewer) => writeText(writer, renewer))
      writer.int64(token.issueMs)
      writer.int64(token.expiryMs)
      writer.int64(token.maxMs)
    },
    read: (reader) => ({
      kind: 'token',
      token: {
        tokenId: readText(reader),
        owner: readText(reader),
        requester: readText(reader),
        renewers: readList(reader, () => readText(reader)),
        issueMs: reader.int64(),
        expiryMs: reader.int64(),
        maxMs: reader.int64(),
      },
    }),
  },
  removeToken: {
    tag: 21,
    version: 0,
    write: (writer, record) => writeText(writer, record.tokenId),
    read: (reader) => ({ kind: 'removeToken', tokenId: readText(reader) }),
  },
  quota: {
    tag: 22,
    version: 0,
    write: (writer, { entity, key, value }) => {
      for (const name of [entity.user, entity.clientId]) {
        writer.bool(name !== undefined)
        if (name !== undefined) writeNullableText(writer, name)
      }
      writeText(writer, key)
      writeOptional(writer, value, (to, limit) => to.float64(limit))
    },
    read: (reader) => ({
      kind: 'quota',
      entity: {
        ...(reader.bool() ? { user: readNullableText(reader) } : {}),
        ...(reader.bool() ? { clientId: readNullableText(reader) } : {}),
      },
      key: readText(reader),
      value: readOptional(reader, (from) => from.float64()),
    }),
  },
  secret: {
    tag: 23,
    version: 0,
    write: (writer, record) => {
      writeText(writer, record.name)
      writeNullableText(writer, record.value)
    },
    read: (reader) => ({ kind: 'secret', name: readText(reader), value: readNullableText(reader) }),
  },
}

/** Whether a metadata record is a security record. */
export const isSecurityRecord = (record: { readonly kind: string }): record is SecurityRecord =>
  Object.hasOwn(SECURITY_CODECS, record.kind)

/** Returns a metadata record without its secrets, for display. */
export function redactRecord(record: { readonly kind: string }): object {
  if (!isSecurityRecord(record)) return record
  if (record.kind === 'secret') return { kind: record.kind, name: record.name }
  if (record.kind !== 'credential') return record
  const { credential } = record
  return { ...record, credential: credential && { iterations: credential.iterations } }
}
