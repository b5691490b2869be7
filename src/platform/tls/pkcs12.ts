// Extracts the certificates and keys of a PKCS #12 file. The runtimes' own `pfx` option does not
// fit: it cannot read a truststore, and on Node and Bun it trusts the keystore's CAs for clients
// too.
import * as pki from 'pkijs'

/** One PEM block. */
export interface PemBlock {
  readonly label: string
  readonly der: Uint8Array
}

/**
 * Returns the file's entries. Keys stay encrypted. Throws if it cannot be decrypted. Without a
 * passphrase it returns the clear entries and skips the integrity check, as Java does.
 */
export async function readPkcs12(
  bytes: Uint8Array,
  passphrase: string | null,
): Promise<PemBlock[]> {
  const password = new TextEncoder().encode(passphrase ?? '').buffer
  const pfx = pki.PFX.fromBER(new Uint8Array(bytes))
  const checkIntegrity = pfx.macData !== undefined && passphrase !== null
  await pfx.parseInternalValues({ password, checkIntegrity })
  const safe = pfx.parsedValue?.authenticatedSafe
  if (safe === undefined) return []
  if (passphrase === null) {
    const isClear = ({ contentType }: pki.ContentInfo): boolean =>
      contentType === pki.ContentInfo.DATA
    safe.safeContents = safe.safeContents.filter(isClear)
  }
  await safe.parseInternalValues({ safeContents: safe.safeContents.map(() => ({ password })) })
  const { safeContents } = safe.parsedValue as { safeContents: { value: pki.SafeContents }[] }
  return safeContents.flatMap(({ value }) => value.safeBags).flatMap(blocksOf)
}

function blocksOf({ bagValue }: pki.SafeBag): PemBlock[] {
  const block = (label: string, value: pki.PkiObject): PemBlock[] => {
    const schema = value.toSchema() as { toBER(): ArrayBuffer }
    return [{ label, der: new Uint8Array(schema.toBER()) }]
  }
  if (bagValue instanceof pki.PKCS8ShroudedKeyBag) return block('ENCRYPTED PRIVATE KEY', bagValue)
  if (bagValue instanceof pki.PrivateKeyInfo) return block('PRIVATE KEY', bagValue)
  const parsed: unknown = bagValue instanceof pki.CertBag ? bagValue.parsedValue : null
  return parsed instanceof pki.Certificate ? block('CERTIFICATE', parsed) : []
}
