/**
 * Remembers whom this node rejects or throttles, why and since when. A rejection matters if it
 * persists, however rare it is among the other requests.
 */
import type { Operation, Resource } from '../../base/security/acls.ts'
import { nameText } from '../../base/units.ts'
import { shorten } from '../audit.ts'

const MINUTE_MS = 60_000
/** Rejections that are closer together than this are one occasion, such as one failover. */
const OCCASION_MS = 40_000
const PERSISTENT_OCCASIONS = 4
/** A longer gap ends a run of rejections. */
const GAP_MS = 16 * MINUTE_MS
/**
 * No failover or deployment has these causes, so their runs add up, as those of an hourly or a
 * nightly job that always fails.
 */
const PERMANENT_CAUSES = [
  /AUTHORIZATION|SASL|TOO_LARGE|UNSUPPORTED|POLICY/,
  /^INVALID_(RECORD$|TIMESTAMP|TOPIC|CONFIG|REQUEST|REQUIRED_ACKS|\w+_TIMEOUT)/,
]
const PERSISTENT_RUNS = 4
const RUN_GAP_MS = 26 * 60 * MINUTE_MS
/** Beyond each multiple of this, new episodes are merged: first by user, and then by cause. */
const EPISODES_MAX = 500

/** The cause for a client that asks for the metadata of a topic that it may or may not need. */
export const MISSING_TOPIC = 'MISSING_TOPIC'

export interface Rejection {
  /** The name of a Kafka error or of a quota, or why a connection was closed. */
  readonly cause: string
  readonly api?: string | undefined
  /** Undefined for a client that has not authenticated. */
  readonly principal?: string | undefined
  /** The existing user as whom the client has failed to authenticate. */
  readonly claimedUser?: string | undefined
  readonly clientId?: string | undefined
  readonly host: string
  readonly resource?: { readonly on: Resource; readonly name: string } | undefined
  /** The operation that the ACLs deny. */
  readonly operation?: Operation | undefined
  /** Set if healthy clients meet the cause now and then. A longer gap ends the episode. */
  readonly gapMs?: number | undefined
  readonly throttleMs?: number
}

/** Rejections of the same user, cause and resource. */
export interface Episode {
  /** The user, or else a client ID or address. It labels an alert, so it is fixed once reported. */
  client: string
  latest: Rejection
  /** True if the rejections differ in more than the process that sent them. */
  isMixed: boolean
  readonly operations: Set<Operation>
  count: number
  runs: number
  longestRunGapMs: number
  readonly firstMs: number
  /** The next three fields describe the present run. */
  occasions: number
  occasionMs: number
  longestGapMs: number
  /** The start of the present run, or of the first one if the runs persist. */
  sinceMs: number
  /** The time of the last rejection, or the end of its throttle time. */
  lastMs: number
}

/** Returns an entry of `expected.rejections`, which a topic makes more specific. */
export function entryOf(client: string, cause: string, resource?: Rejection['resource']): string {
  const topic = resource?.on === 'topic' ? `:${nameText(resource.name)}` : ''
  return `${nameText(client)}:${cause}${topic}`
}

const delimited = (text: string) => `,${text},`.replace(/\s*,\s*/g, ',')

export class Rejections {
  readonly #episodes = new Map<string, Episode>()
  #expected = ''

  /** Applies the setting `expected.rejections`. */
  expect(list: string): void {
    this.#expected = delimited(list)
    for (const [key, { client, latest }] of this.#episodes) {
      if (this.#isExpected(client, latest)) this.#episodes.delete(key)
    }
  }

  /** The list is searched as text, because the name of a certificate's user contains commas. */
  #isExpected(client: string, { cause, resource }: Rejection): boolean {
    const entries = [entryOf(client, cause), entryOf(client, cause, resource)]
    return entries.some((entry) => this.#expected.includes(delimited(entry)))
  }

  /** Returns false, and remembers nothing, if the rejection is expected. */
  add(rejection: Rejection, nowMs: number): boolean {
    const latest = bounded(rejection)
    const name = latest.principal?.replace(/^User:/, '') ?? (latest.clientId || latest.host)
    if (this.#isExpected(name, latest)) return false
    const key = this.#keyOf(latest)
    const client = key === latest.cause ? 'A further client' : name
    let episode = this.#episodes.get(key)
    if (episode === undefined || hasEnded(episode, nowMs)) {
      const times = {
        firstMs: nowMs,
        sinceMs: nowMs,
        lastMs: nowMs,
        occasionMs: nowMs,
        longestGapMs: 0,
      }
      episode = {
        client,
        latest,
        isMixed: false,
        operations: new Set(),
        count: 0,
        runs: 1,
        longestRunGapMs: 0,
        occasions: 1,
        ...times,
      }
      this.#episodes.set(key, episode)
    }
    if (!isPersistent(episode, nowMs)) episode.client = client
    if (nowMs - episode.lastMs > GAP_MS) startRun(episode, nowMs)
    const { principal, resource } = episode.latest
    episode.isMixed ||= principal !== latest.principal || resource?.name !== latest.resource?.name
    episode.latest = latest
    episode.count++
    if (latest.operation !== undefined) episode.operations.add(latest.operation)
    episode.longestGapMs = Math.max(episode.longestGapMs, nowMs - episode.lastMs)
    episode.lastMs = Math.max(episode.lastMs, nowMs + (latest.throttleMs ?? 0))
    if (nowMs - episode.occasionMs < OCCASION_MS) return true
    episode.occasions++
    episode.occasionMs = nowMs
    return true
  }

  /** Yields the episodes that persist, and forgets those that have ended. */
  *persistent(nowMs: number): Generator<Readonly<Episode>> {
    const isFull = this.#episodes.size >= EPISODES_MAX
    for (const [key, episode] of this.#episodes) {
      const isOneOff = episode.runs === 1 && nowMs - episode.lastMs > GAP_MS
      if (hasEnded(episode, nowMs) || (isFull && isOneOff)) this.#episodes.delete(key)
      else if (isPersistent(episode, nowMs)) yield episode
    }
  }

  #keyOf({
    cause,
    principal,
    claimedUser,
    clientId,
    host,
    resource,
    operation,
    throttleMs,
  }: Rejection): string {
    // Client IDs, addresses and denied groups can change with every restart of an application.
    const name = operation !== undefined && resource?.on !== 'topic' ? '' : resource?.name
    const client = throttleMs === undefined ? host : clientId
    const user = principal ?? claimedUser ?? (resource === undefined ? client : '')
    const keys = [JSON.stringify([cause, user, resource?.on, name]), JSON.stringify([cause, user])]
    const { size } = this.#episodes
    return (
      keys.find((key, at) => this.#episodes.has(key) || size < (at + 1) * EPISODES_MAX) ?? cause
    )
  }
}

function startRun(episode: Episode, nowMs: number): void {
  episode.runs++
  episode.longestRunGapMs = Math.max(episode.longestRunGapMs, nowMs - episode.lastMs)
  episode.sinceMs = episode.runs < PERSISTENT_RUNS ? nowMs : episode.firstMs
  episode.occasions = 0
  episode.longestGapMs = 0
  episode.lastMs = nowMs
}

function isPersistent(
  { latest, runs, occasions, sinceMs, lastMs }: Episode,
  nowMs: number,
): boolean {
  if (latest.throttleMs === undefined)
    return occasions >= PERSISTENT_OCCASIONS || runs >= PERSISTENT_RUNS
  return Math.min(nowMs, lastMs) - sinceMs >= (PERSISTENT_OCCASIONS - 1) * OCCASION_MS
}

/** A persistent episode ends sooner, once its usual rejection is overdue. */
function hasEnded(episode: Episode, nowMs: number): boolean {
  const { latest, lastMs, occasions, longestGapMs, longestRunGapMs } = episode
  const usualGapMs = Math.max(longestGapMs, occasions < PERSISTENT_OCCASIONS ? longestRunGapMs : 0)
  const overdueMs = isPersistent(episode, nowMs) ? Math.max(MINUTE_MS, 2 * usualGapMs) : Infinity
  const isPermanent = PERMANENT_CAUSES.some((causes) => causes.test(latest.cause))
  const gapMs = latest.gapMs ?? (isPermanent ? RUN_GAP_MS : GAP_MS)
  return nowMs - lastMs > Math.min(overdueMs, gapMs)
}

/** Copies a long name, because a slice would retain all of it. */
function bounded(rejection: Rejection): Rejection {
  const { resource } = rejection
  if (resource === undefined || shorten(resource.name) === resource.name) return rejection
  const name = Buffer.from(shorten(resource.name)).toString()
  return { ...rejection, resource: { on: resource.on, name } }
}
