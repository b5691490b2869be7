// Error messages and logs quote a user's input, and that input may hold a secret. These functions
// hide the secret and keep enough to recognize the input:
//
//   s3://KEY:SECRET@logs?region=eu&sig=abc  ▶  s3://[hidden]@logs?region=eu&sig=[hidden]
//   ssl.key.password:hunter2                ▶  ssl.key.password:[hidden]
//
// The input is often quoted because it is malformed, so they match text instead of parsing it.

/** The text that replaces a secret. */
export const HIDDEN = '[hidden]'

/**
 * `user:password`. The password may contain `/` and `@` unescaped, as AWS keys do. The lookahead
 * excludes `host:9092/` and `host:9092,`, because a port is not a password.
 */
const USER_AND_PASSWORD = /[^\s/?@:[]{0,256}:(?!\d{1,5}[/,])\S{0,1024}/
/** Any other text before an `@` in the host part, such as a token. */
const TOKEN = /[^\s/?]{0,1024}/
/** Either of them, from `://` to `@`. The bounds keep a match fast on long input. */
const USER_INFO = new RegExp(`://(?:${USER_AND_PASSWORD.source}|${TOKEN.source})@`, 'g')

/** Captures a URL up to its `?` or `#`, and the rest up to a space or a quote. */
const URL_WITH_QUERY = /(:\/\/[^\s?#]{0,2048})([?#][^\s'"]*)/g
/** Captures `?name=`, `&name=` or `#` before a value. A store's own parameters are public. */
const SECRET_PARAMETER = /([?&](?!(?:endpoint|iamEndpoint|region|pathStyle)=)[^=&#?]*=|#)[^&]+/g

/** A colon or a space where `=` belongs, and the value after it. */
const JOINED_VALUE = /([:\s]).+/s
/** A run of base64 or hex digits that is too long for a word of a name. */
const KEY = /[a-z\d+/]{32,}/gi

const redactQuery = (query: string): string => query.replace(SECRET_PARAMETER, `$1${HIDDEN}`)

/** Hides the user info, the parameter values and the fragment of every URL in `text`. */
export const redactUrls = (text: string): string =>
  text
    .replace(USER_INFO, `://${HIDDEN}@`)
    .replace(URL_WITH_QUERY, (_, start: string, query: string) => start + redactQuery(query))

/** Hides secrets in text that was read as a setting's name: a value joined to it, or a bare key. */
export const redactName = (name: string): string =>
  name.replace(JOINED_VALUE, `$1${HIDDEN}`).replace(KEY, HIDDEN)
