// The text form of the master keys, in a file or a variable. Line breaks or commas separate the
// entries, and `#` starts a comment. The first key is the active one. Errors never quote a key.
//
//   KEY               32 bytes in base64 or hex
//   URI CIPHERTEXT    a key that the KMS at URI has encrypted, in base64
//   encrypted-only    no key: the process refuses plaintext, whatever a bucket says
import { fromBase64, toBase64 } from '../base/base64.ts'
import { UsageError } from '../base/errors.ts'
import { KEY_BYTES } from '../ports/cipher.ts'
import type { Kms, KmsCiphertext } from '../ports/kms.ts'
import { Keyring, type KeyringPorts } from './keyring.ts'

/** A master key, in the clear or encrypted by a KMS. */
export type KeyEntry = KmsCiphertext | { readonly uri: null; readonly bytes: Uint8Array }

/** The text of a key list, and the name of its file or setting for messages. */
export interface KeyList {
  readonly text: string
  readonly source: string
}

const ADVICE = 'create a key file with "stratalog key generate FILE"'

/** The entry that forbids plaintext. Versions that cannot enforce it refuse the list. */
export const ENCRYPTED_ONLY = 'encrypted-only'

const itemsOf = (text: string): string[] =>
  text
    .replace(/#.*/g, '')
    .split(/[\n,]/)
    .map((item) => item.trim())
    .filter((item) => item !== '')

/** Whether a list forbids plaintext. */
export const isEncryptedOnly = ({ text }: KeyList): boolean =>
  itemsOf(text).includes(ENCRYPTED_ONLY)

/** Parses a list of at least one key. Throws UsageError. */
export function parseKeyList({ text, source }: KeyList): KeyEntry[] {
  const items = itemsOf(text)
  if (items.every((item) => item === ENCRYPTED_ONLY))
    throw new UsageError(`There is no master key in ${source}: ${ADVICE}`)
  return items.flatMap((item, i) => {
    if (item === ENCRYPTED_ONLY) return []
    const entry = parseEntry(item)
    if (entry !== null) return entry
    throw new UsageError(
      `Entry ${i + 1} of ${source} is neither ${KEY_BYTES} bytes in base64 or hex nor a KMS URI ` +
        `with a ciphertext: correct it, or ${ADVICE}`,
    )
  })
}

function parseEntry(item: string): KeyEntry | null {
  if (/^[0-9a-f]{64}$/i.test(item)) {
    const pairs = item.match(/../g) ?? []
    return { uri: null, bytes: Uint8Array.from(pairs, (pair) => Number.parseInt(pair, 16)) }
  }
  const [, uri, encoded = item] = /^([a-z-]+:\/\/\S+)\s+(\S+)$/.exec(item) ?? []
  const bytes = fromBase64(encoded)
  if (bytes === null) return null
  if (uri !== undefined) return { uri, bytes }
  return bytes.length === KEY_BYTES ? { uri: null, bytes } : null
}

/** Formats one entry. */
export const formatKeyEntry = ({ uri, bytes }: KeyEntry): string =>
  uri === null ? toBase64(bytes) : `${uri} ${toBase64(bytes)}`

/** Returns the master key of an entry. */
export async function masterKeyOf(entry: KeyEntry, kms: Kms): Promise<Uint8Array> {
  const key = entry.uri === null ? entry.bytes : await kms.decrypt(entry)
  if (key.length === KEY_BYTES) return key
  throw new UsageError(`The KMS returned ${key.length} bytes instead of a master key: ${ADVICE}`)
}

/** Creates the keyring of a list, with one KMS request for each encrypted entry. */
export async function loadKeyring(list: KeyList, ports: KeyringPorts, kms: Kms): Promise<Keyring> {
  const masters: Uint8Array[] = []
  for (const entry of parseKeyList(list)) masters.push(await masterKeyOf(entry, kms))
  return new Keyring(ports, masters, isEncryptedOnly(list))
}
