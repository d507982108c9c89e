/** How a library behaves in the application's process: its log, its spans and its signals. */
import { messageOf } from '../../../base/errors.ts'
import type { OptionNames } from '../../../base/option-names.ts'
import { LOG_CHANNEL } from '../observe/channels.ts'
import type { Log } from '../observe/log.ts'
import { Tracer } from '../observe/tracing.ts'
import type { LibraryOptions } from './connection-options.ts'
import { onSignals } from './signals.ts'
import { callback, oneOf } from './values.ts'

export interface Host {
  readonly log: Log
  readonly tracer: Tracer | undefined
  /** Does nothing if the application has turned signal handling off. */
  readonly onSignals: typeof onSignals
}

export const LIBRARY_OPTIONS: OptionNames<LibraryOptions> = {
  brokers: true,
  configFile: true,
  tls: true,
  sasl: true,
  connectTimeout: true,
  log: true,
  handleSignals: true,
  openTelemetry: true,
}

/** Throws UserError for an invalid option. */
export function hostOf({ log, handleSignals = true, openTelemetry }: LibraryOptions): Host {
  const print = (line: string) => void process.stderr.write(`${line}\n`)
  const write = callback('log', log) ?? print
  return {
    log: (message, fields) => {
      if (LOG_CHANNEL.hasSubscribers) LOG_CHANNEL.publish({ ...fields, message })
      try {
        write(message, fields)
      } catch (error) {
        // The libraries log in the middle of state changes, which must not be left half done.
        print(`${message} (the log function failed: ${messageOf(error).split('\n')[0]})`)
      }
    },
    tracer: openTelemetry === undefined ? undefined : new Tracer(openTelemetry),
    onSignals: oneOf('handleSignals', handleSignals, [true, false]) ? onSignals : () => () => {},
  }
}
