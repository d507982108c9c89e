/** Detects a failing or contested object store, unreadable objects, and stalled restores. */

import type { Clock } from '../../../base/clock.ts'
import { isObjectError } from '../../../base/object-store.ts'
import { type Steps, walk } from '../../../base/slices.ts'
import { durationText } from '../../../base/units.ts'
import { NO_STORE } from '../../../kafka/config/object-store.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Damage } from '../../../storage/tier/scrubber.ts'
import type { NodeTier } from '../../tier/node-tier.ts'
import type { Symptom } from '../findings/finding.ts'
import { describeTopic, type Permission } from '../findings/visibility.ts'

/** Retries hide a short failure from clients. */
const STORE_GRACE_MS = 10_000
const AFTER_RECOVERY =
  'After a forced recovery, tiered partitions reject clients until they have read the store.'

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

  *symptoms(partitions: Iterable<Partition>): Steps<Symptom[]> {
    const { nodeId, clock, tier, appendedBytes } = this.#deps
    let message = tier?.bucket.failure?.message
    let evidenceNeeds: Permission[] = []
    const obstacle = tier?.obstacle
    let effect = 'Tiered topics keep all their local records.'
    const rivalKey = tier?.rivalKey
    const found = rivalKey === undefined ? [] : [contestedSymptom(tier!, rivalKey)]
    yield* walk(partitions, (partition) => {
      if (tier !== undefined) found.push(...backupSymptoms(partition, tier))
      const { restoring, isMirroring } = partition.tier
      if (partition.log.config.tier === undefined && (!restoring || isMirroring)) return
      if (partition.tier.isOutdated) effect = AFTER_RECOVERY
      if (tier === undefined) {
        message = `Topic ${partition.topic} needs the store, but ${NO_STORE}`
        evidenceNeeds = [describeTopic(partition.topic)]
      } else found.push(...partitionSymptoms(partition, tier))
      if (partition.log.config.tier !== undefined) message ??= obstacle
    })
    if (message === undefined) {
      this.#first = undefined
      return found
    }
    this.#first ??= { atMs: clock.monotonicMs(), appendedBytes: appendedBytes() }
    found.push({
      kind: 'object-store-unavailable',
      resource: { node: nodeId },
      graceMs: STORE_GRACE_MS,
      explain: () => ({
        evidence: `${message}. ${effect} ${this.#forecast()}`,
        evidenceNeeds,
        action:
          'Fix the store or its settings; `odradek doctor FILE.properties` on a node tests it. ' +
          'Add disk space if needed.',
      }),
    })
    return found
  }

  #forecast(): string {
    const seconds = this.diskSecondsLeft
    if (seconds === undefined) return 'The free disk space is not known.'
    if (seconds === Number.POSITIVE_INFINITY) return 'Nothing is being written to the disks.'
    return `At the current rate of writes, the disks last about ${durationText(1000 * seconds)}.`
  }
}

function* partitionSymptoms(partition: Partition, tier: NodeTier): Generator<Symptom> {
  const { errors, restoreError, tiering } = tier.ledOf(partition) ?? {}
  const isWorking = tier.bucket.failure === undefined
  if (restoreError !== undefined && isWorking) {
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
  const { gap, pointer, reader } = partition.tier
  const damages = [...(reader?.damages ?? [])]
  if (gap !== undefined && partition.isLeader) {
    const message = 'These offsets are neither in the tier nor in the local log'
    const place = { offset: gap.fromOffset, endOffset: gap.toOffset }
    damages.push({ ...place, code: 'missing', hasRecords: true, message })
  }
  const [first] = damages
  const uploadError = errors?.get('upload')
  // Intact objects seem to be missing while the node has the wrong store.
  if (first !== undefined && isWorking) {
    yield {
      kind: 'tier-damaged',
      resource: partition,
      graceMs: 0,
      explain: () => ({
        evidence: `${first.message}.`,
        offsets: offsetsOf(damages),
        action: adviceFor(first, partition, tiering?.rebuildableFrom),
      }),
    }
  } else if (isObjectError(uploadError) && isWorking) {
    yield {
      kind: 'object-store-unavailable',
      resource: partition,
      // One failed upload is repeated within the interval.
      graceMs: STORE_GRACE_MS + tier.checkIntervalMs,
      position: pointer?.range.endOffset ?? 0,
      explain: () => ({
        evidence: `Uploads fail, so the records stay on the local disks: ${uploadError.message}.`,
        action: 'Check that the store keeps new objects, and that this node may read them.',
      }),
    }
  }
}

const offsetsOf = (damages: readonly Damage[]): string =>
  damages.map(({ offset, endOffset }) => `${offset}-${endOffset - 1}`).join(',')

/** Deletion removes everything before an offset, so it is advised only if all of that is lost. */
function adviceFor(damage: Damage, partition: Partition, rebuildableFrom = 0): string {
  const { earliestOffset, logStartOffset } = partition
  const { offset, endOffset, code, hasRecords } = damage
  if (code === 'unreadable') {
    return (
      'The object is not lost. Make it readable again: restore it if it was archived, and check ' +
      'the lifecycle rules, the policy and the encryption key of the bucket.'
    )
  }
  const putBack = 'Put the object back, and check the lifecycle rules of the bucket.'
  if (!hasRecords && rebuildableFrom > earliestOffset) {
    const saveFirst = ` Before deleting, save the local records from offset ${logStartOffset}.`
    return (
      `The objects just before offset ${rebuildableFrom} are missing too, as when retention has ` +
      'run since a restored copy of the data directories was made. To read the later ones, ' +
      `delete the records before offset ${rebuildableFrom} with ` +
      '`odradek topic truncate TOPIC --partition N --before OFFSET`. If the ' +
      'cluster did not delete these objects itself, put them back instead.' +
      (logStartOffset < rebuildableFrom ? saveFirst : '')
    )
  }
  if (!hasRecords) {
    const askLeader = "Follow the finding of the partition's leader, which tries to rebuild it."
    const step = partition.isLeader ? putBack : askLeader
    return `The records are not in this object, which only lists them. ${step}`
  }
  if (endOffset > logStartOffset) return `The local log still has some of its records. ${putBack}`
  const remedy = offset <= earliestOffset ? 'delete the records before' : 'move the consumers to'
  return `${putBack} If it is lost, ${remedy} offset ${endOffset}.`
}

function* backupSymptoms(partition: Partition, tier: NodeTier): Generator<Symptom> {
  if (tier.copyOf(partition.topicId, partition.index) === undefined) return
  const damages = tier.ledOf(partition)?.copy?.damages ?? []
  if (damages.length === 0) return
  yield {
    kind: 'backup-damaged',
    resource: partition,
    graceMs: STORE_GRACE_MS,
    explain: () => ({
      evidence: `The newest backup cannot be restored whole: ${damages[0]!.message}.`,
      offsets: offsetsOf(damages),
      action: 'Run `odradek backup create`, and check the lifecycle rules of the bucket.',
    }),
  }
}

function contestedSymptom({ bucket, namespace }: NodeTier, key: string): Symptom {
  return {
    kind: 'object-store-contested',
    resource: { path: namespace },
    graceMs: 0,
    explain: () => ({
      evidence:
        `Another cluster has written ${bucket.fullKey(key)} in ${bucket.name}. One of the two ` +
        'is a copy or an older state of the other, so this cluster deletes nothing in the store.',
      action:
        'If this cluster is a copy, stop it or give it another store. Otherwise stop the other ' +
        'cluster for good, and then run `odradek cluster claim-store` on this one.',
    }),
  }
}
