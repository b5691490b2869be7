// The Kms port protects master keys with a cloud's key management service. A process calls it only
// when it loads or creates a master key. Methods throw UsageError for an invalid URI, `refused` if
// the service denies the request, and `retry` if it is unreachable.
//
// Implemented by adapters/kms.

/** A master key as a KMS has encrypted it. */
export interface KmsCiphertext {
  /** Names the service and its key. */
  readonly uri: string
  readonly bytes: Uint8Array
}

/** Encrypts and decrypts master keys. */
export interface Kms {
  /** The result's URI includes the key's version if decryption needs it. */
  encrypt(uri: string, key: Uint8Array): Promise<KmsCiphertext>
  decrypt(ciphertext: KmsCiphertext): Promise<Uint8Array>
}
