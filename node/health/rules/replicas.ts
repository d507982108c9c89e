/** Checks every replica that the metadata assigns to this node, and the coordinators on them. */

import { messageOf } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { type Steps, walk } from '../../../base/slices.ts'
import { errorName, NONE } from '../../../base/wire/errors.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Doubt } from '../../../storage/log/integrity/doubts.ts'
import type { CorruptRange } from '../../../storage/log/partition-log.ts'
import { joined } from '../../../storage/log/segment/corrupt-ranges.ts'
import type { LogStore } from '../../../storage/log/store/store.ts'
import type { Coordinators } from '../../coordination/coordinators.ts'
import type { CoordinatorTopicLookup } from '../../coordination/internal-topics.ts'
import type { Partitions } from '../../replicas/partitions.ts'
import type { Explanation, Symptom } from '../findings/finding.ts'
import type { Blocked } from '../samples/open-transactions.ts'
import { blockingProducer } from '../samples/open-transactions.ts'
import { STALL_MS } from '../samples/series.ts'

const REPAIR_MS = 20_000
const LISTED_RANGES_MAX = 10
const ACKS_ALL = -1

export interface ReplicaSources {
  readonly nodeId: number
  readonly store: Pick<LogStore, 'doubtsOf'>
  readonly partitions: Pick<Partitions, 'image' | 'find'>
  readonly coordinators: Pick<Coordinators, 'phase'>
  /** If true, this node may no longer lead its partitions. */
  readonly isOutdated?: boolean
}

export function* replicaSymptoms(sources: ReplicaSources): Steps<Symptom[]> {
  const { nodeId, store, partitions, coordinators } = sources
  const found: Symptom[] = []
  for (const { name, partitions: images } of partitions.image.topics.values()) {
    yield* walk(images, ({ index, leader, replicas }) => {
      if (!replicas.includes(nodeId)) return
      const replica = partitions.find(name, index)
      if (replica === undefined) {
        found.push(notOpen(store.doubtsOf(name, index)[0], name, index))
        return
      }
      const { doubts } = replica.log.integrity
      if (doubts.length > 0) found.push(...inDoubt(replica, doubts))
      // A partition that waits for the store has a finding of its own.
      if (leader !== nodeId || sources.isOutdated || replica.tier.rejectsClients) return
      const blocked = blockedWrites(replica)
      if (blocked !== undefined) found.push(blocked)
      const phase = coordinators.phase(name, index) ?? 'active'
      if (phase !== 'active') found.push(unavailableCoordinator(replica, phase))
    })
  }
  return found
}

function notOpen(doubt: Doubt | undefined, topic: string, index: number): Symptom {
  const explain = (): Explanation => {
    if (doubt?.kind === 'missing-log') {
      return {
        evidence: 'The directory of the log is missing.',
        action:
          `Restore it and restart the node, or give up its records with ` +
          `\`${commandOf('odradek partition elect --unclean', [`${topic}:${index}`])}\`.`,
      }
    }
    if (doubt?.kind === 'unreadable' && doubt.bytes > 0) {
      return {
        evidence:
          `The log cannot be read from offset ${doubt.fromOffset} on, and no other replica is ` +
          `known to have those records: ${messageOf(doubt.error)}.`,
        action:
          'Bring all replicas online; the node then replaces the records by itself. Otherwise ' +
          'repair the disk and restart the node, or give up the records with ' +
          `\`${commandOf('odradek partition elect --unclean', [`${topic}:${index}`])}\`.`,
      }
    }
    return {
      evidence:
        doubt?.kind !== 'storage-failed' && doubt?.kind !== 'unreadable'
          ? 'The replica is assigned to this node, but its log is not open.'
          : `The log cannot be opened: ${messageOf(doubt.error)}.`,
      action: "Check the disk and the node's log. Restart the node if the replica stays offline.",
    }
  }
  return { kind: 'replica-offline', resource: { topic, index }, graceMs: STALL_MS, explain }
}

/** The other doubts only make a follower leave the ISR or catch up, so they yield no finding. */
function* inDoubt(replica: Partition, doubts: readonly Doubt[]): Generator<Symptom> {
  const holes = doubts.filter((doubt) => doubt.kind === 'hole')
  const corrupt =
    pendingVerification(replica, doubts) ??
    corruption(replica, joined(holes)) ??
    stalledRepair(replica, doubts)
  if (corrupt !== undefined) yield corrupt
  const failed = doubts.find((doubt) => doubt.kind === 'storage-failed')
  const unread = doubts.find((doubt) => doubt.kind === 'read-failed')
  if (failed !== undefined) {
    yield offline(replica, {
      evidence: `The storage of the replica failed: ${messageOf(failed.error)}.`,
      action: 'Check the disk. Restart the node if the replica stays offline.',
    })
  } else if (doubts.some(({ kind }) => kind === 'quarantine-blocked')) {
    yield offline(replica, {
      evidence:
        'The replica must quarantine diverging records, and the disk has no space for them.',
      action: `Free space on the disk of ${replica.log.directory}.`,
    })
  } else if (unread !== undefined) {
    yield offline(replica, {
      evidence: `Reads of the replica keep failing: ${messageOf(unread.error)}.`,
      action: 'Check the disk and the file. The finding ends when the records are next read.',
    })
  }
}

function offline(replica: Partition, explanation: Explanation): Symptom {
  return {
    kind: 'replica-offline',
    resource: replica,
    graceMs: 0,
    explain: () => explanation,
  }
}

/** Keeps `skip-corrupt` waiting until the replica knows whether the skipped range is corrupt. */
function pendingVerification(replica: Partition, doubts: readonly Doubt[]): Symptom | undefined {
  const { log, remedies } = replica
  const unverified = doubts.filter((doubt) => doubt.kind === 'suspect')
  const isPending = remedies.skippable.some(({ fromOffset, toOffset }) => {
    return unverified.some((one) => one.fromOffset < toOffset && one.toOffset > fromOffset)
  })
  if (!isPending) return undefined
  const explain = (): Explanation => ({
    offsets: '...',
    evidence: `The offsets in corrupt.skip.ranges are being verified in ${log.directory}.`,
    action: 'Wait for the verification to finish.',
  })
  return { kind: 'corrupt-records', resource: replica, graceMs: 0, explain }
}

/** A damaged segment that has no known hole is normally verified or replaced within seconds. */
function stalledRepair(replica: Partition, doubts: readonly Doubt[]): Symptom | undefined {
  if (!doubts.some(({ kind }) => kind === 'suspect' || kind === 'unsound-file')) return undefined
  const explain = (): Explanation => ({
    offsets: '...',
    evidence: `A segment in ${replica.log.directory} is damaged, and its repair does not finish.`,
    action:
      "Check the disk and its free space. The node's log has the error as replica.repair_failed.",
  })
  return { kind: 'corrupt-records', resource: replica, graceMs: REPAIR_MS, explain }
}

function formatRange({ fromOffset, toOffset }: CorruptRange): string {
  return toOffset - fromOffset > 1 ? `${fromOffset}-${toOffset - 1}` : `${fromOffset}`
}

function corruption(replica: Partition, ranges: readonly CorruptRange[]): Symptom | undefined {
  const { topic, index, log } = replica
  if (ranges.length === 0) return undefined
  const explain = (): Explanation => {
    const listed = ranges.slice(0, LISTED_RANGES_MAX).map(formatRange)
    const skipped = formatRange(log.integrity.firstSkippable ?? ranges[0]!)
    const offsets = listed.join(',') + (ranges.length > listed.length ? ',...' : '')
    const subject = /^\d+$/.test(offsets) ? `Offset ${offsets} is` : `Offsets ${offsets} are`
    const skip = commandOf(
      'odradek partition skip-corrupt',
      [`${topic}:${index}`],
      ['--offsets', skipped],
    )
    const advice = log.integrity.has('hidden-epochs')
      ? 'A leader change may be hidden, so a copy may be uncommitted. If this finding remains ' +
        'with all replicas online, accept such a copy, or the loss if there is none, with'
      : 'Only if every replica reports the same offsets or has not reached them, ' +
        'restore a backup or give them up with'
    return {
      offsets,
      evidence: `${subject} corrupt or missing in ${log.directory}.`,
      action:
        'The repair is automatic; bring all replicas online so that it can use their copies. ' +
        `${advice} \`${skip}\`.`,
    }
  }
  return { kind: 'corrupt-records', resource: replica, graceMs: 0, explain }
}

/** Checks whether a produce request with acks=all would be rejected or would wait forever. */
function blockedWrites(replica: Partition): Symptom | undefined {
  const { topic, isr, minIsr, highWatermark, logEndOffset } = replica
  const kind = 'partition-not-writable'
  // Check the ISR size first, because `appendError` would count a rejected request in the metrics.
  if (replica.isLeader && isr.length < minIsr) {
    const explain = () => ({
      evidence:
        `The leader rejects acks=all with NOT_ENOUGH_REPLICAS: the ISR is [${isr}] and ` +
        `min.insync.replicas is ${minIsr}.`,
      action:
        'Bring back the replicas on nodes ' +
        `[${replica.replicas.filter((id) => !isr.includes(id))}].` +
        (replica.log.integrity.holes.length > 0
          ? " If they are running, they cannot fetch past the leader's corrupt records: see the " +
            'corrupt-records finding of this partition.'
          : ''),
    })
    return { kind, resource: replica, graceMs: 0, explain }
  }
  const error = replica.writes.appendError(ACKS_ALL)
  if (error !== NONE) {
    const explain = () => ({
      evidence:
        'The metadata names this node as the leader, but it rejects acks=all with ' +
        `${errorName(error)} (replica state: ${replica.state}).`,
      action:
        `Check this node's log and its connection to the controller; see ` +
        `\`${commandOf('odradek topic describe', [topic])}\`.`,
    })
    return { kind, resource: replica, graceMs: STALL_MS, explain }
  }
  if (highWatermark >= logEndOffset) return undefined
  const explain = () => ({
    evidence:
      `acks=all does not complete: the high watermark stays at ${highWatermark} while the log ` +
      `ends at ${logEndOffset}.`,
    action: adviceForStall(replica),
  })
  return { kind, resource: replica, graceMs: STALL_MS, position: highWatermark, explain }
}

function adviceForStall(replica: Partition): string {
  const { highWatermark, leaderId } = replica
  const lagging = (replica.leader?.remotes ?? [])
    .filter(({ nodeId, position }) => replica.isInSync(nodeId) && position <= highWatermark)
    .map(({ nodeId }) => nodeId)
  if (replica.position <= highWatermark) lagging.unshift(leaderId)
  return lagging.length > 0
    ? `Check the disks and the network of nodes [${lagging}], which have not stored these records.`
    : 'Check that the previous leader of the partition is reachable or stopped.'
}

function unavailableCoordinator(replica: Partition, phase: string): Symptom {
  const { topic, index, log } = replica
  const hasFailed = phase === 'failed'
  return {
    kind: 'coordinator-unavailable',
    resource: replica,
    graceMs: hasFailed ? 0 : STALL_MS,
    explain: () => ({
      evidence:
        `The coordinator ${hasFailed ? 'failed to load' : 'has not finished loading'} offsets ` +
        `${log.logStartOffset} to ${log.logEndOffset}, so its groups or transactions ` +
        'cannot commit.',
      action:
        `Resolve any other findings for ${topic}-${index} first. This node's log has the load ` +
        'error, such as corruption or a heap that is too small.',
    }),
  }
}

export function* missingCoordinators(
  topics: readonly CoordinatorTopicLookup[],
): Generator<Symptom> {
  for (const topic of topics) {
    if (topic.rejection === undefined || topic.partitionCount() > 0) continue
    const explain = () => ({
      evidence: `The controller rejects the creation of ${topic.name} with ${topic.rejection}.`,
      action: 'Correct the broker settings for this topic, such as its number of partitions.',
    })
    yield { kind: 'coordinator-unavailable', resource: { path: topic.name }, graceMs: 0, explain }
  }
}

/** Transactional IDs are truncated to this length in findings, as clients may choose long ones. */
const ID_LENGTH_MAX = 250

export function stuckOffsetSymptom(blocked: Blocked, maxTimeoutMs: number): Symptom {
  const { replica, offset, owner } = blocked
  const isStuck = owner === 'none' || owner?.isOverdue === true
  return {
    kind: 'last-stable-offset-stuck',
    resource: replica,
    position: offset,
    graceMs: isStuck ? 0 : maxTimeoutMs + STALL_MS,
    explain: () => explainStuck(blocked),
  }
}

function explainStuck(blocked: Blocked): Explanation {
  const { replica, offset, owner } = blocked
  const producer = `producer ${blockingProducer(blocked)?.producerId ?? 'unknown'}`
  const stuck =
    `read_committed consumers cannot pass offset ${offset} (high watermark ` +
    `${replica.highWatermark})`
  if (typeof owner === 'object') {
    // A client chose this text, so it is escaped and kept out of the command to paste.
    const id = JSON.stringify(owner.transactionalId.slice(0, ID_LENGTH_MAX))
    return {
      evidence:
        `${stuck}: the transaction of ${producer} (ID ${id}) is overdue in state ` +
        `${owner.state}.`,
      evidenceNeeds: [['describe', 'transactionalId', owner.transactionalId]],
      action:
        `Run \`odradek transaction describe ID\`; its partitions and its coordinator must ` +
        `be writable.`,
    }
  }
  if (owner === undefined) {
    return {
      evidence: `${stuck}: the transaction of ${producer} exceeds transaction.max.timeout.ms.`,
      action: 'Start the nodes that are down, so that its coordinator can end the transaction.',
    }
  }
  const place = ['--topic', replica.topic, '--partition', replica.index]
  return {
    evidence: `${stuck}: no coordinator knows the open transaction of ${producer}.`,
    action: `Abort it with \`${commandOf('odradek transaction abort --hanging', [], place)}\`.`,
  }
}
