// The result of a run of hostile requests. A failed assertion rejects the run instead.

/** Names are API versions such as `Produce 9`, or routes such as `GET /v1/topics`. */
export interface Report {
  readonly sent: ReadonlySet<string>
  /** The Kafka requests that got a response, and the HTTP requests that succeeded. */
  readonly answered: ReadonlySet<string>
  /** Other exceptions that only a bug explains. */
  readonly bugs: readonly string[]
}
