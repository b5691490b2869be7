// Base64 (RFC 4648) in plain JavaScript. `atob` and `btoa` use binary strings, which cost a copy,
// and not every runtime has the Uint8Array methods. The decoder also accepts missing padding and
// the URL-safe alphabet.
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

const VALUES: Uint8Array = (() => {
  const values = new Uint8Array(256).fill(255)
  for (let i = 0; i < 64; i++) values[ALPHABET.charCodeAt(i)] = i
  values['-'.charCodeAt(0)] = 62
  values['_'.charCodeAt(0)] = 63
  return values
})()

const ascii = new TextDecoder('latin1')

/** Encodes `bytes` with padding. */
export function toBase64(bytes: Uint8Array): string {
  const out = new Uint8Array(Math.ceil(bytes.length / 3) * 4).fill(0x3d)
  let at = 0
  for (let i = 0; i < bytes.length; i += 3) {
    const left = bytes.length - i
    const word = ((bytes[i] ?? 0) << 16) | ((bytes[i + 1] ?? 0) << 8) | (bytes[i + 2] ?? 0)
    out[at++] = ALPHABET.charCodeAt(word >> 18)
    out[at++] = ALPHABET.charCodeAt((word >> 12) & 63)
    if (left > 1) out[at] = ALPHABET.charCodeAt((word >> 6) & 63)
    at++
    if (left > 2) out[at] = ALPHABET.charCodeAt(word & 63)
    at++
  }
  return ascii.decode(out)
}

/** Decodes `text`. Returns null if it is not valid base64. */
export function fromBase64(text: string): Uint8Array | null {
  const match = /^[^=]*/.exec(text)
  const length = match === null ? 0 : match[0].length
  const padding = text.length - length
  if (length % 4 === 1 || padding > 2 || (padding > 0 && text.length % 4 !== 0)) return null
  if (!/^=*$/.test(text.slice(length))) return null
  const bytes = new Uint8Array(Math.floor((length * 3) / 4))
  let at = 0
  let word = 0
  let bits = 0
  for (let i = 0; i < length; i++) {
    const value = VALUES[text.charCodeAt(i)] ?? 255
    if (value === 255 || text.charCodeAt(i) > 255) return null
    word = ((word << 6) | value) & 0xffff
    bits += 6
    if (bits < 8) continue
    bits -= 8
    bytes[at++] = word >> bits
  }
  return bytes
}
