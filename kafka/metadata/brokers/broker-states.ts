/**
 * State transitions of a registered broker: fenced, unfenced and controlled shutdown (KIP-631).
 * They are triggered by heartbeats, session timeouts and evidence that a process has exited. Each
 * transition includes as many of the resulting leader and ISR changes as fit in the batch.
 * Planned handovers follow in a later batch, so that no heartbeat or failover waits for them.
 */

import { NONE, STALE_BROKER_EPOCH } from '../../../base/wire/errors.ts'
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../../../base/wire/messages/63-broker-heartbeat.ts'
import type { Decision, View } from '../controller/decision.ts'
import { replay } from '../image/apply.ts'
import { type BrokerImage, isActive, type MetadataImage } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import { nextRepairs, urgentRepairs } from '../partitions/leadership.ts'
import type { DiskGeneration } from '../partitions/replica-apis.ts'

/** The state transition for a broker that sent a heartbeat. */
export type Step = 'stay' | 'fence' | 'unfence' | 'depart' | 'leave'

/** Controlled shutdown progress, which is not stored in the image. */
export interface BrokerProgress {
  /** Lowest metadata offset applied by the other active brokers, or -1 if unknown. */
  readonly slowestOffset: number
  /** Offset from which no partition needs the broker, or undefined while one still does. */
  readonly departedOffset: number | undefined
}

/**
 * `stay` changes nothing, `depart` starts a controlled shutdown, and `leave` fences the broker and
 * allows it to exit.
 */
export function nextStep(
  image: MetadataImage,
  broker: BrokerImage,
  request: BrokerHeartbeatRequest,
  progress: BrokerProgress,
): Step {
  if (broker.isFenced) {
    if (request.wantShutDown || request.wantFence) return 'stay'
    // The broker must have applied its own registration, or it would serve stale metadata.
    return request.currentMetadataOffset >= broker.epoch ? 'unfence' : 'stay'
  }
  if (!request.wantShutDown) return request.wantFence ? 'fence' : 'stay'
  // The last active broker has nobody to hand its partitions to, so it stays unfenced and the
  // metadata is unchanged when the cluster starts again.
  if (isAlone(image, broker.id)) return 'stay'
  if (!broker.isInControlledShutdown) return 'depart'
  const { departedOffset, slowestOffset } = progress
  if (departedOffset === undefined) return 'stay'
  // The `leave` step fences the broker, and new leaders do not wait for a fenced broker's lease to
  // expire (docs/internals/decisions/0004). The broker must therefore apply the leader changes
  // itself first, or it could still respond as the leader with a stale end offset.
  const knownOffset = Math.min(slowestOffset, request.currentMetadataOffset)
  return knownOffset >= departedOffset ? 'leave' : 'stay'
}

function isAlone(image: MetadataImage, brokerId: number): boolean {
  for (const { id } of image.brokers.values()) {
    if (id !== brokerId && isActive(image, id)) return false
  }
  return true
}

/** Builds the heartbeat response after the transition has been applied. */
export function heartbeatResponse(
  image: MetadataImage,
  request: BrokerHeartbeatRequest,
): BrokerHeartbeatResponse {
  const broker = image.brokers.get(request.brokerId)
  if (broker === undefined || broker.epoch !== request.brokerEpoch) return STALE
  return {
    errorCode: NONE,
    isCaughtUp: request.currentMetadataOffset >= broker.epoch,
    isFenced: broker.isFenced,
    shouldShutDown: request.wantShutDown && (broker.isFenced || isAlone(image, broker.id)),
  }
}

export const STALE: BrokerHeartbeatResponse = {
  errorCode: STALE_BROKER_EPOCH,
  isCaughtUp: false,
  isFenced: true,
  shouldShutDown: false,
}

/** Returns the record for a transition and the partition changes that result from it. */
export function stepRecords(view: View, broker: BrokerImage, step: Step): MetadataRecord[] {
  return step === 'stay' ? [] : withRepairs(view, [stepRecord(broker, step)], urgentRepairs)
}

/**
 * Fences the brokers in one batch. If they were fenced one by one, the ISR would shrink with each
 * of them, and the last one would be treated as the only complete replica.
 */
export function fenceRecords(view: View, brokers: readonly BrokerImage[]): MetadataRecord[] {
  return withRepairs(
    view,
    brokers.map((broker) => stepRecord(broker, 'fence')),
    urgentRepairs,
  )
}

/** Adds the first batch of the leader and ISR changes that result from the records. */
export function withRepairs(
  view: View,
  records: MetadataRecord[],
  repairs: typeof nextRepairs = nextRepairs,
): MetadataRecord[] {
  if (records.length === 0) return records
  const { image, nextOffset } = view
  const after = replay(image, records, nextOffset, Math.max(image.epoch, 0)).image
  for (const record of repairs(new ClusterRules(after, view.settings))) records.push(record)
  return records
}

function stepRecord(
  { id, epoch }: BrokerImage,
  step: Step,
): RecordOf<'BrokerRegistrationChangeRecord'> {
  const fenced = { fence: 1, leave: 1, unfence: -1, depart: 0, stay: 0 }[step]
  return {
    type: 'BrokerRegistrationChangeRecord',
    brokerId: id,
    brokerEpoch: epoch,
    fenced,
    inControlledShutdown: step === 'depart' ? 1 : 0,
    logDirs: [],
    cordonedLogDirs: null,
    diskGeneration: 0,
  }
}

/**
 * Stores a broker's disk generation in the metadata. A log directory with a lower generation is
 * later recognized as an outdated copy (see run-marks.ts).
 */
export function decideDiskGeneration(view: View, report: DiskGeneration): Decision<number> {
  const broker = view.image.brokers.get(report.brokerId)
  if (broker?.epoch !== report.brokerEpoch) return { records: [], result: STALE_BROKER_EPOCH }
  const { diskGeneration } = report
  if (diskGeneration <= broker.diskGeneration) return { records: [], result: NONE }
  return { records: [{ ...stepRecord(broker, 'stay'), diskGeneration }], result: NONE }
}
