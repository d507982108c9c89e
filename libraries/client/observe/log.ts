/** The log callback of the libraries, whose pages in the manual list the events. */

export interface LogFields {
  /** A stable name for what happened, such as `streams.assigned`. The message may be reworded. */
  readonly event: string
  readonly [name: string]: unknown
}

export type Log = (line: string, fields: LogFields) => void
