// Contexts divide the registry. Each has its own subjects, ids and settings. A subject outside the
// default context is qualified, as in `:.staging:orders-value`. In this code a context is the
// prefix of its subjects: `:.staging:`, or '' for the default one.

/** Holds the settings that apply to all contexts, and no subjects. */
export const GLOBAL_CONTEXT = ':.__GLOBAL:'
/** Names the default context where a name without a prefix would leave the context open. */
export const DEFAULT_PREFIX = ':.:'

/** Returns the context of a subject. */
export const contextOf = (subject: string): string => /^:\.[^:]+:/.exec(subject)?.[0] ?? ''

/** Returns the prefix for a name such as `staging`, `.staging` or `:.staging:`. */
export const prefixOf = (name: string): string => `:.${name.replace(/^:?\.?|:$/g, '')}:`

/** Returns the name of a context as the API shows it. */
export const contextName = (context: string): string => context.slice(1, -1) || '.'

/** Returns a subject as the registry stores it. `context` applies unless it names its own. */
export const qualified = (context: string, subject: string): string =>
  (subject.startsWith(':.') ? subject : context + subject).replace(/^:\.:/, '')

/** Returns the prefix of the context that a topic's settings name, or '' if they name none. */
export const topicPrefix = (name: string | undefined): string =>
  name === undefined ? '' : prefixOf(name)

/** Returns the subjects of a topic's values and keys. */
export const subjectsOf = (topic: string): string[] => [`${topic}-value`, `${topic}-key`]

/** Returns the topic after which a subject is named, or null. */
export const topicOf = (subject: string): string | null =>
  /^(.+)-(?:key|value)$/s.exec(subject.slice(contextOf(subject).length))?.[1] ?? null
