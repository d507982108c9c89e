/** Writes JSON log lines to stderr. This is the only module that imports pino. */
import { type Logger as Pino, pino, stdSerializers, stdTimeFunctions } from 'pino'
import type { LogFields, Logger } from '../logger.ts'
import { standardLogOutput } from './log-output.ts'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent'

export interface RealLoggerOptions {
  readonly level: LogLevel
  /** The destination of the lines. Defaults to stderr. */
  readonly destination?: { write(line: string): void }
}

const NO_FIELDS: LogFields = {}

class RealLogger implements Logger {
  readonly #pino: Pino
  #audit: Pino | undefined

  constructor(inner: Pino) {
    this.#pino = inner
  }

  debug(message: string, fields: LogFields = NO_FIELDS): void {
    this.#pino.debug(fields, message)
  }

  info(message: string, fields: LogFields = NO_FIELDS): void {
    this.#pinoFor(fields).info(fields, message)
  }

  warn(message: string, fields: LogFields = NO_FIELDS): void {
    this.#pinoFor(fields).warn(fields, message)
  }

  error(message: string, fields: LogFields = NO_FIELDS): void {
    this.#pino.error(fields, message)
  }

  child(fields: LogFields): Logger {
    return new RealLogger(this.#pino.child(fields))
  }

  /** Audit lines bypass the level, so that a quieter log does not lose the audit trail. */
  #pinoFor(fields: LogFields): Pino {
    if (fields['audit'] === undefined || this.#pino.level === 'silent') return this.#pino
    this.#audit ??= this.#pino.child(NO_FIELDS, { level: 'info' })
    return this.#audit
  }
}

export function realLogger(options: RealLoggerOptions): Logger {
  const settings = {
    level: options.level,
    timestamp: stdTimeFunctions.isoTime,
    formatters: { bindings: () => ({}), level: (label: string) => ({ level: label }) },
    serializers: { error: stdSerializers.err, cause: stdSerializers.err },
  }
  if (options.destination !== undefined) return new RealLogger(pino(settings, options.destination))
  const output = standardLogOutput()
  const logger = new RealLogger(pino(settings, output))
  output.onDropped = (lines) =>
    logger.error('Dropped log lines that standard error did not accept', {
      event: 'log.lines_dropped',
      lines,
    })
  return logger
}
