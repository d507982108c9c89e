/** The errors and the problems that do not fail the year. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Peer } from '../../rig/processes.ts'
import { COMPAT_SOURCES } from '../../rig/toolchains.ts'
import type { YearClient } from './clients.ts'
import type { ProblemKind } from './ledger.ts'

/** Errors such as `Produce NOT_LEADER_OR_FOLLOWER`, by season. Restarts share one entry. */
export type Errors = Map<string, Set<string>>

export const RESTART = 'restart'

const RECORDING = join(COMPAT_SOURCES, 'year/kafka-errors.json')
const PAGE = join(COMPAT_SOURCES, '../../docs/start/from-kafka.md')
const HEADING = '## Errors that Kafka does not return'

/** Returns the errors that Kafka has returned in the recorded years. */
export function recordedErrors(): Errors {
  const stored: Record<string, string[]> = JSON.parse(readFileSync(RECORDING, 'utf8'))
  return new Map(Object.entries(stored).map(([season, errors]) => [season, new Set(errors)]))
}

export function record(errors: Errors): void {
  const sorted = [...errors].map(([season, names]) => [season, [...names].sort()])
  writeFileSync(RECORDING, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`)
}

/** Returns the rows of the manual's table: the situation, the request, the error and a reason. */
export function documentedErrors(page: string = readFileSync(PAGE, 'utf8')): Errors {
  const section = page.split(HEADING)[1]?.split('\n## ')[0] ?? ''
  const errors: Errors = new Map()
  for (const [, seasons, api, error] of section.matchAll(/^\| (.+?) \| (\w+) \| `(\w+)` \| \w/gm)) {
    for (const season of seasons!.toLowerCase().split(', ')) {
      errors.getOrInsert(season, new Set()).add(`${api} ${error}`)
    }
  }
  return errors
}

/** Chance decides which requests a restart hits, so only the code is compared there. */
export function includes(all: Errors, season: string, situation: string, error: string): boolean {
  if (all.get(season)?.has(error)) return true
  const code = error.slice(error.indexOf(' '))
  return situation === RESTART && [...(all.get(RESTART) ?? [])].some((one) => one.endsWith(code))
}

interface KnownProblem {
  readonly clients: RegExp
  readonly seasons: RegExp
  readonly kinds: readonly ProblemKind[]
  /** Without this, the problem is the client's own, and docs/build/clients.md describes it. */
  readonly isKafkaOnly?: true
  readonly reason: string
}

const KNOWN_PROBLEMS: readonly KnownProblem[] = [
  {
    clients: /./,
    seasons: /^(expired records|added partitions)$/,
    kinds: ['skipped'],
    isKafkaOnly: true,
    reason: 'Kafka leaves the position to auto.offset.reset, whose default is latest',
  },
  {
    clients: /^kafka-python$/,
    seasons: /^restart$/,
    kinds: ['skipped'],
    isKafkaOnly: true,
    reason: 'Kafka leaves the position in an added partition to auto.offset.reset',
  },
  {
    clients: /^(sarama|platformatic)$/,
    seasons: /^restart$/,
    kinds: ['lost'],
    isKafkaOnly: true,
    reason: 'the default is acks=1, which Kafka answers before a follower has the record',
  },
  {
    clients: /^kafkajs$/,
    seasons: /^restart$/,
    kinds: ['lost'],
    reason: 'KafkaJS does not retry on a broker that has already answered for the same call',
  },
  {
    clients: /^kafkajs-idempotent$/,
    seasons: /^restart$/,
    kinds: ['failed', 'lost', 'repeated', 'reordered'],
    reason: 'KafkaJS rewinds the sequences of all partitions of a request when one of them fails',
  },
]

/** Returns the reason for a problem, or undefined if it is a fault. */
export function reasonFor(
  peer: Peer,
  client: YearClient,
  season: string,
  kind: ProblemKind,
): string | undefined {
  if (season === RESTART && !client.isIdempotent && (kind === 'repeated' || kind === 'reordered')) {
    return 'a retry without idempotence'
  }
  return KNOWN_PROBLEMS.find(
    ({ clients, seasons, kinds, isKafkaOnly }) =>
      clients.test(client.name) &&
      seasons.test(season) &&
      kinds.includes(kind) &&
      (peer === 'kafka' || isKafkaOnly !== true),
  )?.reason
}
