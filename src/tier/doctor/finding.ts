// The result of a bucket check: a verdict for programs and a sentence for operators. The sentence
// states the observation and, for a problem, the remedy. It never contains a secret.

/** The result of one check. `no` means that a required guarantee is missing; `warn` is advisory. */
export interface Finding {
  readonly check: string
  readonly verdict: 'ok' | 'warn' | 'no'
  readonly text: string
}

/** A finding without the name of its check. */
export type Verdict = Omit<Finding, 'check'>
