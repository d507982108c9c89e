/** Detects a failing object store, tiered records that cannot be read, and stalled restores. */
import type { Clock } from '../../base/clock.ts'
import { isDamage } from '../../base/object-store.ts'
import { NO_STORE } from '../../kafka/config/object-store.ts'
import type { Partition } from '../../replication/partition.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import type { Symptom } from './findings.ts'

/** Retries hide a short failure from clients. */
const STORE_GRACE_MS = 10_000
const AFTER_RECOVERY =
  'After a forced recovery, tiered partitions reject clients until they have read the store.'
const AWAIT_REBUILD =
  'This object has no records, and the leader tries to rebuild it. Act only if the leader logs ' +
  'tier.manifest_rebuild_failed. '

export interface TierHealthDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly tier: NodeTier | undefined
  /** The bytes that this node's logs have been given since it started. */
  appendedBytes(): number
  /** The free space of the fullest disk, or undefined if it is not known. */
  freeBytes(): number | undefined
}

export class TierHealth {
  readonly #deps: TierHealthDeps
  /** The first sample of the current outage. */
  #first: { readonly atMs: number; readonly appendedBytes: number } | undefined

  constructor(deps: TierHealthDeps) {
    this.#deps = deps
  }

  /** While the store is failing: how long the disks last at the rate of writes since then. */
  get diskSecondsLeft(): number | undefined {
    const { clock, appendedBytes, freeBytes } = this.#deps
    const free = freeBytes()
    if (this.#first === undefined || free === undefined) return undefined
    const writtenBytes = appendedBytes() - this.#first.appendedBytes
    if (writtenBytes === 0) return Number.POSITIVE_INFINITY
    return Math.floor((free * (clock.monotonicMs() - this.#first.atMs)) / 1000 / writtenBytes)
  }

  *symptoms(partitions: Iterable<Partition>): Generator<Symptom> {
    const { nodeId, clock, tier, appendedBytes } = this.#deps
    let message = tier?.bucket.failure?.message
    let effect = 'Tiered topics keep all their local records.'
    for (const partition of partitions) {
      if ((partition.log.config.tier ?? partition.tier.restoring) === undefined) continue
      if (partition.tier.isOutdated) effect = AFTER_RECOVERY
      if (tier === undefined) message = `Topic ${partition.topic} needs the store, but ${NO_STORE}`
      else yield* partitionSymptoms(partition, tier)
    }
    if (message === undefined) {
      this.#first = undefined
      return
    }
    this.#first ??= { atMs: clock.monotonicMs(), appendedBytes: appendedBytes() }
    yield {
      kind: 'object-store-unavailable',
      resource: { node: nodeId },
      graceMs: STORE_GRACE_MS,
      explain: () => ({
        evidence: `${message}. ${effect} ${this.#forecast()}`,
        action:
          'Fix the store or its settings; `odradek doctor` tests it. To free disk space ' +
          'meanwhile, delete records.',
      }),
    }
  }

  #forecast(): string {
    const seconds = this.diskSecondsLeft
    if (seconds === undefined) return 'The free disk space is not known.'
    if (seconds === Number.POSITIVE_INFINITY) return 'Nothing is being written to the disks.'
    const [count, unit] =
      seconds >= 172_800
        ? [seconds / 86_400, 'days']
        : seconds >= 7200
          ? [seconds / 3600, 'hours']
          : [seconds / 60, 'minutes']
    return `At the current rate of writes, the disks last about ${Math.floor(count)} ${unit}.`
  }
}

function* partitionSymptoms(partition: Partition, tier: NodeTier): Generator<Symptom> {
  const { errors, restoreError } = tier.ledOf(partition) ?? {}
  if (restoreError !== undefined && tier.bucket.failure === undefined) {
    yield {
      kind: 'restore-stalled',
      resource: partition,
      graceMs: STORE_GRACE_MS,
      explain: () => ({
        evidence: `The restore stays at offset ${partition.logEndOffset}: ${restoreError.message}.`,
        action: 'Remove the cause, or delete the topic and restore another backup.',
      }),
    }
  }
  const damages = [...(partition.tier.reader?.damages ?? [])]
  const { gap, pointer } = partition.tier
  if (gap !== undefined && partition.isLeader) {
    const message = 'These offsets are neither in the tier nor in the local log'
    damages.push({ offset: gap.fromOffset, endOffset: gap.toOffset, message })
  }
  const uploadError = errors?.get('upload')
  if (damages.length === 0 && isDamage(uploadError) && pointer !== undefined) {
    const { earliestOffset: offset, range } = pointer
    damages.push({ offset, endOffset: range.endOffset, message: uploadError.message })
  }
  if (damages.length === 0) return
  damages.sort((a, b) => a.offset - b.offset)
  yield {
    kind: 'tier-damaged',
    resource: partition,
    graceMs: 0,
    explain: () => ({
      evidence: `${damages[0]!.message}.`,
      offsets: damages.map(({ offset, endOffset }) => `${offset}-${endOffset - 1}`).join(','),
      action:
        (/\.(manifest|page)\b/.test(damages[0]!.message) ? AWAIT_REBUILD : '') +
        'Put the object back, and check the lifecycle rules of the bucket. If it is lost, ' +
        `delete the records before offset ${Math.max(...damages.map((one) => one.endOffset))}.`,
    }),
  }
}
