/**
 * Structured logging for operators. `message` is a short sentence without values. `fields` holds
 * the values, and a stable `event` name for tests and runbooks to match.
 */

export type LogFields = Readonly<Record<string, unknown>> & {
  /** An error or its name. Numeric error codes are not allowed, because they are unreadable. */
  readonly error?: string | Error | undefined
}

export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  /** A logger that adds `fields` to each line. */
  child(fields: LogFields): Logger
}

export const SILENT: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => SILENT,
}
