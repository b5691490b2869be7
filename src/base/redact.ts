// Removes secrets from user input that a message quotes. The input is often malformed, which is why
// it is quoted, so these functions match text instead of parsing it.

/** The placeholder for a secret. */
export const HIDDEN = '[hidden]'

/** A password may contain `/` and `@` unescaped, as AWS keys do. A port is not a password. */
const USER_INFO = /:\/\/(?:[^\s/?@:[]{0,256}:(?!\d{1,5}[/,])\S{0,1024}|[^\s/?]{0,1024})@/g
const QUERY = /(:\/\/[^\s?#]{0,2048})([?#][^\s'"]*)/g
/** All parameters but those of a store's URL. */
const PARAMETER = /([?&](?!(?:endpoint|iamEndpoint|region|pathStyle)=)[^=&#?]*=|#)[^&]+/g

/** Hides the user info, the parameter values and the fragment of every URL in `text`. */
export const redactUrls = (text: string): string =>
  text
    .replace(USER_INFO, `://${HIDDEN}@`)
    .replace(
      QUERY,
      (_, start: string, query: string) => start + query.replace(PARAMETER, `$1${HIDDEN}`),
    )

/** Hides a value that a wrong separator has joined to a name, or a key that was taken for one. */
export const redactName = (name: string): string =>
  name.replace(/([:\s]).+/s, `$1${HIDDEN}`).replace(/[a-z\d+/]{32,}/gi, HIDDEN)
