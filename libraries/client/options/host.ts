/** How a library behaves in the application's process: its log, its spans and its signals. */
import { messageOf } from '../../../base/errors.ts'
import { type OptionNames, unknownOptions } from '../../../base/option-names.ts'
import { LOG_CHANNEL } from '../observe/channels.ts'
import type { Log } from '../observe/log.ts'
import { Tracer } from '../observe/tracing.ts'
import type { LibraryOptions, Login, TlsOptions } from './connection-options.ts'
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
  tls: true,
  sasl: true,
  login: true,
  connectTimeout: true,
  log: true,
  handleSignals: true,
  openTelemetry: true,
}
export const TLS_OPTIONS: OptionNames<TlsOptions> = {
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  pfx: true,
  crl: true,
  servername: true,
  checkServerIdentity: true,
  rejectUnauthorized: true,
  ciphers: true,
  ecdhCurve: true,
  sigalgs: true,
  minVersion: true,
  maxVersion: true,
  minDHSize: true,
  secureOptions: true,
  secureProtocol: true,
  ALPNProtocols: true,
  secureContext: true,
  allowPartialTrustChain: true,
  honorCipherOrder: true,
  requestCert: true,
  enableTrace: true,
}
const PASSWORD_OPTIONS: OptionNames<Login> = {
  user: true,
  password: true,
  mechanism: true,
  delegationToken: true,
}
const OAUTH_OPTIONS = {
  mechanism: true,
  extensions: true,
  token: true,
  tokenFile: true,
  tokenEndpoint: true,
  clientId: true,
  clientSecret: true,
  scope: true,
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

/** Returns a message for each unknown option inside `tls` and `sasl`. */
export function unknownNestedOptions({ tls, login, sasl = login }: LibraryOptions): string[] {
  const saslOptions = sasl?.mechanism === 'OAUTHBEARER' ? OAUTH_OPTIONS : PASSWORD_OPTIONS
  return [
    ...(tls && typeof tls === 'object' ? unknownOptions('tls', tls, TLS_OPTIONS) : []),
    ...(sasl && typeof sasl === 'object' ? unknownOptions('sasl', sasl, saslOptions) : []),
  ]
}

/** For the places where programs that pass an unknown option must keep working. */
export function warnOfOptions(log: Log, event: string, messages: readonly string[]): void {
  for (const message of messages) log(`ignoring an option: ${message}`, { event })
}
