/**
 * Broker registration (KIP-631). A broker registers with an incarnation ID that is new for each
 * process start, and receives a broker epoch, which is the offset of its registration record. It
 * starts fenced, and is unfenced by the first heartbeat that shows it has caught up.
 *
 * Before a registration takes effect, replicas that may have lost data leave the ISR and the ELR.
 * These are replicas whose log directory is gone, and replicas of topics that acknowledge writes
 * without an fsync (decision 3). A replica of a topic with `flush=group` keeps everything it
 * acknowledged. The last complete replica stays offline while its directory is missing, because the
 * directory may come back.
 */

import {
  DUPLICATE_BROKER_REGISTRATION,
  INCONSISTENT_CLUSTER_ID,
  INVALID_REGISTRATION,
  NONE,
  UNSUPPORTED_VERSION,
} from '../../../base/wire/errors.ts'
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../../../base/wire/messages/62-broker-registration.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Defaults } from '../../config/shared-defaults.ts'
import type { Decision, View } from '../controller/decision.ts'
import { leaseFeature } from '../fitness/lease-lengths.ts'
import { replay } from '../image/apply.ts'
import { REGISTRY_FEATURE, SUPPORTED_FEATURES } from '../image/features.ts'
import type { BrokerImage, MetadataImage, PartitionImage } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { ClusterRules, directoryOn, LOST_DIRECTORY } from '../partitions/cluster-rules.ts'
import { CHANGES_PER_BATCH, nextRepairs } from '../partitions/leadership.ts'
import {
  changePartition,
  isLastWithAll,
  type PartitionRules,
  type PartitionTarget,
} from '../partitions/partition-change.ts'
import { keyFeature } from '../security/secrets.ts'
import { defaultsFeature } from './declared-defaults.ts'

/** The information that a starting broker sends to the controller. */
export interface Registration {
  readonly nodeId: number
  readonly clusterId: string
  /** Changes with each process start. */
  readonly incarnationId: string
  readonly rack: string | null
  /** `securityProtocol` is Kafka's numeric ID and defaults to PLAINTEXT. */
  readonly endpoints: readonly {
    name: string
    host: string
    port: number
    securityProtocol?: number
  }[]
  readonly directoryIds: readonly string[]
  /** The IDs of the keys in the broker's `secrets.key.file`. */
  readonly keyIds?: readonly string[] | undefined
  readonly servesRegistry?: boolean
  /** The longest lease that the broker will use. */
  readonly leaseMs?: number
  readonly defaults?: Defaults
}

const PLAINTEXT = 0

export function registrationRequest(registration: Registration): BrokerRegistrationRequest {
  const features = [...SUPPORTED_FEATURES, ...(registration.keyIds ?? []).map(keyFeature)]
  if (registration.servesRegistry === true) features.push(REGISTRY_FEATURE)
  if (registration.leaseMs !== undefined) features.push(leaseFeature(registration.leaseMs))
  if (registration.defaults !== undefined) features.push(defaultsFeature(registration.defaults))
  return {
    brokerId: registration.nodeId,
    clusterId: registration.clusterId,
    incarnationId: registration.incarnationId,
    listeners: registration.endpoints.map((one) => ({ securityProtocol: PLAINTEXT, ...one })),
    features: features.map(({ name, minVersion, maxVersion }) => ({
      name,
      minSupportedVersion: minVersion,
      maxSupportedVersion: maxVersion,
    })),
    rack: registration.rack,
    isMigratingZkBroker: false,
    logDirs: [...registration.directoryIds].sort(),
    previousBrokerEpoch: -1,
  }
}

/**
 * Returns the error code for an invalid registration, or NONE. `isAlive` is true if the broker that
 * is currently registered under the same ID is still alive.
 */
function registrationError(
  image: MetadataImage,
  request: BrokerRegistrationRequest,
  isAlive: boolean,
): number {
  if (image.clusterId !== undefined && request.clusterId !== image.clusterId) {
    return INCONSISTENT_CLUSTER_ID
  }
  const directories = new Set(request.logDirs)
  if (directories.size === 0 || directories.size !== request.logDirs.length) {
    return INVALID_REGISTRATION
  }
  for (const broker of image.brokers.values()) {
    if (broker.id === request.brokerId) continue
    if (broker.logDirs.some((id) => directories.has(id))) return INVALID_REGISTRATION
  }
  const before = image.brokers.get(request.brokerId)
  if (before !== undefined && isAlive && before.incarnationId !== request.incarnationId) {
    // If the two registrations share a log directory, the old process must have exited, because it
    // held that directory's lock while it ran.
    if (!before.logDirs.some((id) => directories.has(id))) return DUPLICATE_BROKER_REGISTRATION
  }
  for (const [name, level] of image.features) {
    const range = request.features.find((feature) => feature.name === name)
    const { minSupportedVersion: min = 0, maxSupportedVersion: max = 0 } = range ?? {}
    if (level < min || level > max) return UNSUPPORTED_VERSION
  }
  return NONE
}

export interface RegistrationStep {
  readonly response: BrokerRegistrationResponse
  /** True if the broker is not registered yet and the caller must run another step. */
  readonly isUnfinished: boolean
}

/** Runs one step of a registration. Changes nothing if the incarnation is already registered. */
export function decideRegistration(
  view: View,
  request: BrokerRegistrationRequest,
  isAlive: boolean,
): Decision<RegistrationStep> {
  const { image, nextOffset } = view
  const done = (errorCode: number, brokerEpoch: number) => ({
    isUnfinished: false,
    response: { errorCode, brokerEpoch },
  })
  const error = registrationError(image, request, isAlive)
  if (error !== NONE) return { records: [], result: done(error, -1) }
  const before = image.brokers.get(request.brokerId)
  if (before?.incarnationId === request.incarnationId) {
    return { records: [], result: done(NONE, before.epoch) }
  }
  const records = leavingRecords(view, before, request)
  if (records.length >= CHANGES_PER_BATCH) {
    return { records, result: { isUnfinished: true, response: { errorCode: NONE } } }
  }
  const brokerEpoch = nextOffset + records.length
  records.push(registrationRecord(request, brokerEpoch))
  const after = replay(image, records, brokerEpoch, Math.max(image.epoch, 0)).image
  const rules = new ClusterRules(after, view.settings)
  for (const record of nextRepairs(rules, CHANGES_PER_BATCH - records.length)) records.push(record)
  return { records, result: done(NONE, brokerEpoch) }
}

function registrationRecord(
  request: BrokerRegistrationRequest,
  brokerEpoch: number,
): RecordOf<'RegisterBrokerRecord'> {
  return {
    type: 'RegisterBrokerRecord',
    brokerId: request.brokerId,
    isMigratingZkBroker: false,
    incarnationId: request.incarnationId,
    brokerEpoch,
    endPoints: [...request.listeners],
    features: [...request.features],
    rack: request.rack,
    fenced: true,
    inControlledShutdown: false,
    logDirs: [...request.logDirs].sort(),
    cordonedLogDirs: null,
    diskGeneration: 0,
  }
}

/** Returns the partition changes for the replicas that the broker's previous process held. */
function leavingRecords(
  view: View,
  before: BrokerImage | undefined,
  request: BrokerRegistrationRequest,
): MetadataRecord[] {
  const records: MetadataRecord[] = []
  let { image } = view
  if (before?.isFenced === false) {
    // Fence the broker first, or a partition change could elect it leader again.
    records.push({ type: 'FenceBrokerRecord', id: before.id, epoch: before.epoch })
    image = replay(image, records, view.nextOffset, Math.max(image.epoch, 0)).image
  }
  const fences = records.length
  const rules = new ClusterRules(image, view.settings)
  const previous = new PreviousReplicas(request)
  for (const topic of image.topics.values()) {
    const ofTopic = rules.of(topic.name)
    for (const partition of topic.partitions) {
      const target = previous.target(partition, ofTopic)
      if (target === undefined) continue
      const record = changePartition(topic.id, partition, target, ofTopic)
      if (record !== undefined) records.push(record)
      if (records.length >= CHANGES_PER_BATCH) return records
    }
  }
  return records.length === fences ? [] : records
}

class PreviousReplicas {
  readonly #id: number
  readonly #directories: readonly string[]
  readonly #only: string

  constructor(request: BrokerRegistrationRequest) {
    this.#id = request.brokerId
    this.#directories = request.logDirs
    this.#only = directoryOn(request)
  }

  /** Returns undefined if the partition needs no change. */
  target(partition: PartitionImage, rules: PartitionRules): PartitionTarget | undefined {
    const at = partition.replicas.indexOf(this.#id)
    if (at === -1) return undefined
    const directory = partition.directories[at] ?? ZERO_UUID
    const self = new Set([this.#id])
    const isKnown = directory !== ZERO_UUID && directory !== LOST_DIRECTORY
    const isGone = isKnown && !this.#directories.includes(directory)
    const isFailed = directory === LOST_DIRECTORY
    // The disk may have been replaced. The broker will report where the replica is, if it exists.
    const directories = new Map([[this.#id, isFailed ? ZERO_UUID : this.#only]])
    const isAwaited = isKnown && !rules.isUncleanAllowed && isLastWithAll(partition, this.#id)
    // Mutation test: empty-disk-stays-in-isr
    if (isGone && !isAwaited) return { lost: self, directories }
    if (isFailed) return rules.isDurable ? { directories } : { uncertain: self, directories }
    return rules.isDurable ? undefined : { uncertain: self }
  }
}

/**
 * Returns the records that unregister the broker and update the leaders and ISRs of its partitions.
 */
export function unregistrationRecords(view: View, broker: BrokerImage): MetadataRecord[] {
  const { image } = view
  const records: MetadataRecord[] = [
    { type: 'UnregisterBrokerRecord', brokerId: broker.id, brokerEpoch: broker.epoch },
  ]
  const after = replay(image, records, view.nextOffset, Math.max(image.epoch, 0)).image
  for (const record of nextRepairs(new ClusterRules(after, view.settings))) records.push(record)
  return records
}
