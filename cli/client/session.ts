/** The Kafka client used by commands, along with their shared options and exit codes. */

import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import {
  isRetriableCode,
  NOT_CONTROLLER,
  REQUEST_TIMED_OUT,
  THROTTLING_QUOTA_EXCEEDED,
} from '../../base/wire/errors.ts'
import { certificateProblem } from '../../libraries/client/certificate-problem.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError, KafkaError, NoBrokerError } from '../../libraries/client/errors.ts'
import { type Duration, durationMs } from '../../libraries/client/options/duration.ts'
import { type Format, formatOf, printStatus } from '../output.ts'
import { accessOf } from './client-properties.ts'
import { noteDenials } from './denials.ts'

export interface SharedOptions {
  readonly bootstrap: string
  readonly output: string
  readonly timeout: string
  readonly commandConfig?: string
}

export const EXIT = {
  ok: 0,
  failure: 1,
  usage: 2,
  unreachable: 3,
  notFound: 4,
  timeout: 5,
  denied: 6,
  unhealthy: 7,
  drifted: 8,
  interrupted: 130,
} as const

/** The three nodes of `odradek dev`, so that commands keep working while one of them is down. */
export const DEFAULT_BOOTSTRAP = '127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292'
const PORT_MAX = 65_535
const INT32_MAX = 0x7fff_ffff
/** About 12 days. Some waits last twice the timeout, and timers overflow at 2^31 ms. */
const TIMEOUT_MS_MAX = 1_000_000_000
const ADDRESS = /^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/
const DURATION = /^\d+(\.\d+)?(ms|s|m|h|d)$/
const NOT_FOUND_ERRORS: ReadonlySet<number> = new Set([3, 69, 91, 100])
/** NOT_CONTROLLER is retried, so it remains only if no controller was found in time. */
const TIMEOUT_ERRORS: ReadonlySet<number> = new Set([REQUEST_TIMED_OUT, NOT_CONTROLLER])
const DENIED_ERRORS: ReadonlySet<number> = new Set([29, 30, 31, 53, 58])

export const commandConfigOption = () =>
  new Option(
    '--command-config <file>',
    'Properties file with Kafka client settings for TLS and SASL',
  ).env('ODRADEK_COMMAND_CONFIG')

export const bootstrapOption = () =>
  new Option(
    '-b, --bootstrap <addresses>',
    'Bootstrap brokers, as a comma-separated list of HOST:PORT',
  )
    .env('ODRADEK_BOOTSTRAP')
    .default(DEFAULT_BOOTSTRAP)

export function withSharedOptions(
  command: Command,
  formats = 'text, wide, json, yaml or ndjson',
  timeout = '15000',
): Command {
  return command
    .addOption(bootstrapOption())
    .addOption(commandConfigOption())
    .option('-o, --output <format>', `Output format: ${formats}`, 'text')
    .option('--timeout <ms>', 'Request timeout, in milliseconds or such as 30s', timeout)
}

/** A hook for every command. Clusters can share a registry, if the user names both together. */
export function noteInheritedRegistry(command: Command): void {
  const isFrom = (name: string, source: string) => command.getOptionValueSource(name) === source
  const isGiven =
    isFrom('bootstrap', 'cli') || (isFrom('commandConfig', 'cli') && !isFrom('bootstrap', 'env'))
  if (isFrom('registry', 'env') && isGiven) command.setOptionValue('isRegistryInherited', true)
}

type Work<T> = (cluster: Cluster, format: Format) => Promise<T>

/** Runs `work` with a cluster client, then closes it. Adds hints to connection errors. */
export async function withCluster<T>(options: SharedOptions, work: Work<T>): Promise<T> {
  try {
    return await withAnyCluster(options, work)
  } catch (error) {
    throw withHint(error, options.bootstrap)
  }
}

/** Like `withCluster`, but without hints, for callers that expect the cluster may be down. */
export async function withAnyCluster<T>(options: SharedOptions, work: Work<T>): Promise<T> {
  const format = formatOf(options.output)
  const { network, login, brokers } = accessOf(options.commandConfig)
  const isInFile = brokers !== undefined && options.bootstrap === DEFAULT_BOOTSTRAP
  const cluster = new Cluster(
    { network, clock: realClock },
    {
      login,
      bootstrap: isInFile
        ? addressesOf(brokers, 'bootstrap.servers')
        : addressesOf(options.bootstrap),
      clientId: 'odradek-cli',
      timeoutMs: timeoutOf(options.timeout),
      onResponse: noteDenials,
      onIsolated: ({ nodeId, address }) => {
        printStatus(
          `warning: node ${nodeId} (${address}) is running, but is cut off from the quorum`,
        )
      },
    },
  )
  try {
    return await work(cluster, format)
  } finally {
    await cluster.close()
  }
}

/** Returns the brokers that the user has named, with an option, a variable or a file. */
export function namedBrokers({ bootstrap, commandConfig }: Partial<SharedOptions>) {
  const isNamed = bootstrap !== undefined && bootstrap !== DEFAULT_BOOTSTRAP
  return isNamed ? bootstrap : accessOf(commandConfig).brokers
}

/** Parses a comma-separated list of broker addresses. Throws UserError. */
export function addressesOf(bootstrap: string, name = '--bootstrap'): string[] {
  const addresses = bootstrap.split(',').map((address) => address.trim())
  const odd = addresses.find((address) => !isAddress(address))
  if (odd === undefined) return addresses
  const message = `${name} must be a comma-separated list of HOST:PORT, not '${odd}'`
  throw new UserError(message, EXIT.usage)
}

function isAddress(text: string): boolean {
  const port = Number(text.slice(text.lastIndexOf(':') + 1))
  return ADDRESS.test(text) && port >= 1 && port <= PORT_MAX
}

/** Returns the message that names the broker, if its certificate has caused the error. */
export function rejectedCertificate(error: unknown): string | undefined {
  if (!(error instanceof ClientError) || certificateProblem(error) === undefined) return undefined
  return rejectedCertificate(error.cause) ?? error.message
}

/** Adds advice to an error: the cluster may not exist yet, or one of its nodes may be down. */
function withHint(error: unknown, bootstrap: string): unknown {
  const rejection = rejectedCertificate(error)
  if (rejection !== undefined) return new UserError(rejection, exitCodeOf(error), { cause: error })
  if (isOutage(error)) {
    const text = `${error.message}; run \`odradek cluster health\` for details`
    return new UserError(text, exitCodeOf(error), { cause: error })
  }
  if (error instanceof ClientError && error.code === 'closed') {
    // A broker that requires SASL responds to ApiVersions and disconnects at the next request.
    const hint = 'if the broker requires SASL, pass credentials with --command-config FILE'
    return new UserError(`${error.message}; ${hint}`, EXIT.unreachable, { cause: error })
  }
  if (!(error instanceof ClientError) || error.code !== 'unreachable') return error
  const { cause } = error
  if (cause instanceof ClientError && cause.code === 'closed') {
    const hint = 'the broker disconnected; if it requires TLS or SASL, pass --command-config FILE'
    return new UserError(`${error.message}: ${hint}`, EXIT.unreachable, { cause: error })
  }
  const isBootstrapDown = error instanceof NoBrokerError
  if (isBootstrapDown && bootstrap !== DEFAULT_BOOTSTRAP) return error
  const hint = isBootstrapDown
    ? 'start a cluster with `odradek dev`, or specify yours with --bootstrap HOST:PORT'
    : 'a node of the cluster may be down; run `odradek cluster health` for details'
  return new UserError(`${error.message}: ${hint}`, EXIT.unreachable, { cause: error })
}

/** Whether a request was retried until it timed out, which usually means that nodes are down. */
function isOutage(error: unknown): error is ClientError | KafkaError {
  if (error instanceof ClientError) return error.code === 'timeout'
  if (!(error instanceof KafkaError) || NOT_FOUND_ERRORS.has(error.code)) return false
  // This error's own message already says what to do.
  if (error.code === THROTTLING_QUOTA_EXCEEDED) return false
  return isRetriableCode(error.code)
}

export function wholeNumber(text: string, name: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 0 || text.trim() === '') {
    throw new UserError(`${name} must be a non-negative integer, not '${text}'`, EXIT.usage)
  }
  return value
}

/** Parses an integer from `least` to `most`. Throws UserError. */
export function numberIn(text: string, name: string, least: number, most: number): number {
  const value = text.trim() === '' ? Number.NaN : Number(text)
  if (Number.isInteger(value) && value >= least && value <= most) return value
  const message = `${name} must be an integer from ${least} to ${most}, not '${text}'`
  throw new UserError(message, EXIT.usage)
}

/** Parses a partition, a node ID or another number that has 32 bits in the Kafka protocol. */
export function int32(text: string, name: string): number {
  wholeNumber(text, name)
  return numberIn(text, name, 0, INT32_MAX)
}

/** Parses a duration into milliseconds. A number without a unit has `unit`. Throws UserError. */
export function durationIn(
  text: string,
  name: string,
  unit: 'ms' | 's',
  leastMs: number,
  mostMs: number,
): number {
  const ms = parseDuration(Number.isInteger(Number(text)) ? `${Number(text)}${unit}` : text)
  if (ms >= leastMs && ms <= mostMs && text.trim() !== '') return ms
  const range = `from ${leastMs} to ${mostMs} ms`
  const message = `${name} must be a duration such as 30s, ${range}, not '${text}'`
  throw new UserError(message, EXIT.usage)
}

/** Returns the milliseconds of a duration that has a unit, or NaN. */
export const parseDuration = (text: string): number =>
  DURATION.test(text) ? Math.round(durationMs(text as Duration)) : Number.NaN

export const timeoutOf = (text: string, mostMs = TIMEOUT_MS_MAX): number =>
  durationIn(text, '--timeout', 'ms', 1, mostMs)

export function exitCodeOf(error: unknown): number {
  if (error instanceof UserError) return error.exitCode
  if (error instanceof ClientError) {
    if (error.code === 'timeout') return EXIT.timeout
    if (error.code === 'denied') return EXIT.denied
    return error.code === 'unreachable' || error.code === 'closed' ? EXIT.unreachable : EXIT.failure
  }
  if (error instanceof KafkaError) {
    if (NOT_FOUND_ERRORS.has(error.code)) return EXIT.notFound
    if (DENIED_ERRORS.has(error.code)) return EXIT.denied
    return TIMEOUT_ERRORS.has(error.code) ? EXIT.timeout : EXIT.failure
  }
  return EXIT.failure
}
