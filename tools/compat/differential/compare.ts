/**
 * Normalizes the responses of two brokers and finds their differences. IDs, times, addresses and
 * error messages become placeholders, and unordered lists become maps.
 */
import { decodeBatches } from '../../../base/wire/batch/records.ts'
import { errorName } from '../../../base/wire/errors.ts'
import type { Outcome, Side } from './side.ts'

type Plain = string | { readonly [key: string]: Plain }

export interface Difference {
  /** The scenario, label and API of the request. */
  readonly request: string
  readonly path: string
  readonly kafka: string
  readonly ours: string
  readonly versions: readonly number[]
}

/** A list element is identified by the first of these fields that it has. */
const IDENTITIES = [
  ['resourceType', 'resourceName'],
  ['name'],
  ['topic'],
  ['topicId'],
  ['groupId'],
  ['transactionalId'],
  ['partitionIndex'],
  ['partition'],
  ['index'],
  ['key'],
  ['apiKey'],
  ['nodeId'],
  ['brokerId'],
  ['memberId'],
  ['entityType'],
  ['entity'],
]
/** Values that mean that an element has no name. */
const ABSENT: ReadonlySet<Plain | undefined> = new Set([undefined, '""', 'null'])
const DROPPED = new Set(['throttleTimeMs', 'finalizedFeaturesEpoch', 'usableBytes', 'totalBytes'])
const WORDS = new Set(['errorMessage', 'batchIndexErrorMessage', 'documentation'])
const NUMBERED = new Set(['producerId', 'sessionId', 'port', 'partitionSize'])
const TIMES = new Set(['timestamp', 'logAppendTimeMs', 'lastTimestamp', 'baseTimestamp'])
const ADDRESSES = new Set(['host', 'clusterId', 'logDir', 'clientHost'])
const ERROR = /[eE]rrorCode$/
const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g
/** Matches the version marker in resource names that a scenario creates for one API version. */
const VERSION_MARK = /\bv\d+(?=-)/g
const RECENT_MS = 3_600_000

/** Returns the requests whose responses differ. Versions with the same difference are merged. */
export function differences(kafka: Side, ours: Side): Difference[] {
  const found = new Map<string, Difference>()
  for (const [key, theirs] of kafka.transcript) {
    const mine = ours.transcript.get(key)
    const [, request, version] = /^(.*) v(\d+)$/.exec(key)!
    const sides = [
      plainOutcome(theirs, kafka),
      mine ? plainOutcome(mine, ours) : 'not asked',
    ] as const
    for (const one of compare(sides[0], sides[1], '')) {
      const same = JSON.stringify([request, one])
      const versions = [...(found.get(same)?.versions ?? []), Number(version)]
      found.set(same, { request: request!, ...one, versions })
    }
  }
  for (const key of ours.transcript.keys()) {
    if (kafka.transcript.has(key)) continue
    found.set(key, { request: key, path: '', kafka: 'not asked', ours: 'asked', versions: [] })
  }
  return [...found.values()]
}

function* compare(
  kafka: Plain,
  ours: Plain,
  path: string,
): Generator<{ path: string; kafka: string; ours: string }> {
  if (typeof kafka === 'string' || typeof ours === 'string') {
    if (kafka !== ours) yield { path, kafka: shown(kafka), ours: shown(ours) }
    return
  }
  const keys = [...new Set([...Object.keys(kafka), ...Object.keys(ours)])]
  // If the error codes differ, report only that, since the other fields follow from it.
  const error = keys.find((key) => ERROR.test(key) && kafka[key] !== ours[key])
  for (const key of error === undefined ? keys : [error]) {
    const below = path === '' ? key : `${path}.${key}`
    yield* compare(kafka[key] ?? 'absent', ours[key] ?? 'absent', below)
  }
}

function shown(value: Plain): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  return text.length > 200 ? `${text.slice(0, 200)}...` : text
}

function plainOutcome(outcome: Outcome, side: Side): Plain {
  return 'ended' in outcome ? `no response: ${outcome.ended}` : plain(outcome.response, '', side)
}

function plain(value: unknown, field: string, side: Side): Plain {
  if (Buffer.isBuffer(value))
    return field === 'records' ? batches(value, side) : value.toString('hex')
  if (Array.isArray(value)) return list(value, field, side)
  if (typeof value === 'object' && value !== null) {
    const kept = Object.entries(value).filter(([key]) => !DROPPED.has(key))
    return Object.fromEntries(kept.map(([key, one]) => [key, plain(one, key, side)]))
  }
  if (ERROR.test(field)) return errorName(Number(value))
  if (value === null || value === '') return JSON.stringify(value)
  if (WORDS.has(field)) return 'words'
  if (ADDRESSES.has(field)) return 'an address'
  if (NUMBERED.has(field)) return Number(value) > 0 ? 'positive' : String(value)
  if (TIMES.has(field)) return Number(value) > Date.now() - RECENT_MS ? 'now' : String(value)
  if (field === 'topicId')
    return general(side.topicNames.get(String(value)) ?? (value ? String(value) : 'none'))
  return general(String(value))
}

/** Removes the parts that vary between runs and versions. */
function general(text: string): string {
  return text.replaceAll(UUID, 'UUID').replaceAll(VERSION_MARK, 'v')
}

/** Turns a list into a map keyed by each element's identity, so that order is ignored. */
function list(values: readonly unknown[], field: string, side: Side): Plain {
  const entries: Record<string, Plain> = {}
  for (const value of values) {
    const element = plain(value, field, side)
    const base = typeof element === 'string' ? element : identityOf(element)
    let key = base
    for (let copy = 2; key in entries; copy++) key = `${base}#${copy}`
    entries[key] = element
  }
  return entries
}

function identityOf(element: { readonly [key: string]: Plain }): string {
  const names = IDENTITIES.find((fields) => fields.every((field) => !ABSENT.has(element[field])))
  return names?.map((field) => textOf(element[field]!)).join(' ') ?? 'element'
}

const textOf = (value: Plain): string =>
  typeof value === 'string' ? value : JSON.stringify(Object.entries(value).sort())

function batches(bytes: Buffer, side: Side): Plain {
  if (bytes.length === 0) return 'no batch'
  const decoded = [...decodeBatches(bytes)]
  return plain(decoded, 'batch', side)
}
