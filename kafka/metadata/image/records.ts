/**
 * The records of `__cluster_metadata-0`, in Kafka's formats and at the versions that metadata
 * version 4.3-IV0 writes. Each value consists of the frame version (1), type and version as
 * uvarints, followed by the message. An unknown type or version is an error and is never skipped,
 * because a node that ignored a record would diverge from its peers.
 */

import { CorruptionError } from '../../../base/errors.ts'
import type { ScramCredential } from '../../../base/security/scram.ts'
import { defineRecord, readPrefix } from '../../../base/wire/record.ts'
import {
  array,
  bool,
  bytes,
  type Field,
  float64,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  nullableBytes,
  nullableString,
  type Struct,
  string,
  struct,
  uint16,
  uuid,
} from '../../../base/wire/schema.ts'
import { restoreRecord, tierRecord } from '../tier/tier-records.ts'

/** The `leader` value of a PartitionChangeRecord that does not change the leader. */
const NO_LEADER_CHANGE = -2
export const NO_LEADER = -1

/** Tags of Odradek's own fields. They are high to avoid collisions with Kafka's tags. */
const CLUSTER_ID_TAG = 10_000
const DELETED_TOPICS_TAG = 10_001
const RECOVERY_ID_TAG = 10_002
const DISK_GENERATION_TAG = 10_003
const LOGIN_SECRET_TAG = 10_004
const SUCCESSOR_TAG = 10_005

const endPoints = array({
  name: string(),
  host: string(),
  port: uint16(),
  securityProtocol: int16(),
})

const features = array({
  name: string(),
  minSupportedVersion: int16(),
  maxSupportedVersion: int16(),
})

const registerBroker = struct({
  brokerId: int32(),
  isMigratingZkBroker: bool({ since: 2 }),
  incarnationId: uuid(),
  brokerEpoch: int64(),
  endPoints,
  features,
  rack: nullableString(),
  fenced: bool({ default: true }),
  inControlledShutdown: bool({ since: 1 }),
  logDirs: array(uuid(), { since: 3, tag: 0 }),
  cordonedLogDirs: array(uuid(), { since: 4, tag: 1, nullable: true, default: null }),
  diskGeneration: int32({ tag: DISK_GENERATION_TAG }),
})

const partition = struct({
  partitionId: int32({ default: -1 }),
  topicId: uuid(),
  replicas: array(int32()),
  isr: array(int32()),
  removingReplicas: array(int32()),
  addingReplicas: array(int32()),
  leader: int32({ default: -1 }),
  leaderRecoveryState: int8({ tag: 0 }),
  leaderEpoch: int32({ default: -1 }),
  partitionEpoch: int32({ default: -1 }),
  directories: array(uuid(), { since: 1 }),
  eligibleLeaderReplicas: array(int32(), { since: 2, tag: 1, nullable: true, default: null }),
  lastKnownElr: array(int32(), { since: 2, tag: 2, nullable: true, default: null }),
})

const partitionChange = struct({
  partitionId: int32({ default: -1 }),
  topicId: uuid(),
  isr: array(int32(), { tag: 0, nullable: true, default: null }),
  leader: int32({ tag: 1, default: NO_LEADER_CHANGE }),
  replicas: array(int32(), { tag: 2, nullable: true, default: null }),
  removingReplicas: array(int32(), { tag: 3, nullable: true, default: null }),
  addingReplicas: array(int32(), { tag: 4, nullable: true, default: null }),
  leaderRecoveryState: int8({ tag: 5, default: -1 }),
  directories: array(uuid(), { since: 1, tag: 8, nullable: true, default: null }),
  eligibleLeaderReplicas: array(int32(), { since: 2, tag: 6, nullable: true, default: null }),
  lastKnownElr: array(int32(), { since: 2, tag: 7, nullable: true, default: null }),
})

const brokerAndEpoch = struct({ id: int32(), epoch: int64() })

const clientQuota = struct({
  entity: array({ entityType: string(), entityName: nullableString() }),
  key: string(),
  value: float64(),
  remove: bool(),
})

const registrationChange = struct({
  brokerId: int32(),
  brokerEpoch: int64(),
  /** 1 fences the broker, -1 unfences it, and 0 means no change. */
  fenced: int8({ tag: 0 }),
  /** 1 starts a controlled shutdown, and 0 means no change. */
  inControlledShutdown: int8({ since: 1, tag: 1 }),
  logDirs: array(uuid(), { since: 2, tag: 2 }),
  cordonedLogDirs: array(uuid(), { since: 3, tag: 3, nullable: true, default: null }),
  /** 0 means no change. */
  diskGeneration: int32({ tag: DISK_GENERATION_TAG }),
})

/**
 * Carries state that Kafka has no record for, in tagged fields that Kafka ignores. The first leader
 * publishes the cluster ID (which Kafka sets when formatting directories). Snapshots store the
 * recently deleted topics and the ID of the last forced recovery. The first user is created
 * together with a secret from which SCRAM responses for unknown users are derived.
 */
const noOp = struct({
  clusterId: nullableString({ tag: CLUSTER_ID_TAG, default: null }),
  deletedTopicIds: array(uuid(), { tag: DELETED_TOPICS_TAG, nullable: true, default: null }),
  recoveryId: nullableString({ tag: RECOVERY_ID_TAG, default: null }),
  loginSecret: nullableString({ tag: LOGIN_SECRET_TAG, default: null }),
})

/** Defines a record that is read at any version up to `version` and written at `version`. */
const define = <S extends Struct>(id: number, version: number, schema: S & Field) =>
  defineRecord({
    name: `metadata record ${id}`,
    id,
    prefix: 'metadata',
    versions: [0, version],
    flexibleSince: 0,
    schema,
  })

/** Kafka's record names, type IDs and latest versions. */
export const DEFINITIONS = {
  RegisterBrokerRecord: define(0, 4, registerBroker),
  UnregisterBrokerRecord: define(1, 0, struct({ brokerId: int32(), brokerEpoch: int64() })),
  TopicRecord: define(2, 0, struct({ name: string(), topicId: uuid() })),
  PartitionRecord: define(3, 2, partition),
  ConfigRecord: define(
    4,
    0,
    struct({
      resourceType: int8(),
      resourceName: string(),
      name: string(),
      value: nullableString(),
    }),
  ),
  PartitionChangeRecord: define(5, 2, partitionChange),
  FenceBrokerRecord: define(7, 0, brokerAndEpoch),
  UnfenceBrokerRecord: define(8, 0, brokerAndEpoch),
  RemoveTopicRecord: define(9, 0, struct({ topicId: uuid() })),
  UserScramCredentialRecord: define(
    11,
    0,
    struct({
      name: string(),
      mechanism: int8(),
      salt: bytes(),
      storedKey: bytes(),
      serverKey: bytes(),
      iterations: int32(),
      /** An extension that needs a feature level; see `Successor` in base/security/scram.ts. */
      successorSalt: nullableBytes({ tag: SUCCESSOR_TAG, default: null }),
      successorStoredKey: nullableBytes({ tag: SUCCESSOR_TAG + 1, default: null }),
      successorIterations: int32({ tag: SUCCESSOR_TAG + 2 }),
    }),
  ),
  DelegationTokenRecord: define(
    10,
    0,
    struct({
      owner: string(),
      requester: string(),
      renewers: array(string()),
      issueTimestamp: int64(),
      maxTimestamp: int64(),
      expirationTimestamp: int64(),
      tokenId: string(),
    }),
  ),
  FeatureLevelRecord: define(12, 0, struct({ name: string(), featureLevel: int16() })),
  ClientQuotaRecord: define(14, 0, clientQuota),
  ProducerIdsRecord: define(
    15,
    0,
    struct({ brokerId: int32(), brokerEpoch: int64({ default: -1 }), nextProducerId: int64() }),
  ),
  BrokerRegistrationChangeRecord: define(17, 3, registrationChange),
  AccessControlEntryRecord: define(
    18,
    0,
    struct({
      id: uuid(),
      resourceType: int8(),
      resourceName: string(),
      patternType: int8(),
      principal: string(),
      host: string(),
      operation: int8(),
      permissionType: int8(),
    }),
  ),
  RemoveAccessControlEntryRecord: define(19, 0, struct({ id: uuid() })),
  NoOpRecord: define(20, 0, noOp),
  RemoveDelegationTokenRecord: define(26, 0, struct({ tokenId: string() })),
  RemoveUserScramCredentialRecord: define(22, 0, struct({ name: string(), mechanism: int8() })),
  // Kafka does not have these types.
  TierRecord: define(10_020, 0, tierRecord),
  RestoreRecord: define(10_021, 0, restoreRecord),
} as const

export type RecordName = keyof typeof DEFINITIONS
export type RecordOf<N extends RecordName> = { readonly type: N } & Readonly<
  Infer<(typeof DEFINITIONS)[N]['schema']>
>
/** Every field of the latest version is present. */
export type MetadataRecord = { [N in RecordName]: RecordOf<N> }[RecordName]

export type BrokerEndpoint = RecordOf<'RegisterBrokerRecord'>['endPoints'][number]
export type BrokerFeature = RecordOf<'RegisterBrokerRecord'>['features'][number]

const names = Object.keys(DEFINITIONS) as RecordName[]
const nameById = new Map<number, RecordName>(names.map((name) => [DEFINITIONS[name].id, name]))

/** Encodes a record as a framed value at its latest version. */
export function encodeRecord(record: MetadataRecord): Buffer {
  return DEFINITIONS[record.type].encode(record as never)
}

/** Throws CorruptionError for a record that this release cannot read. */
export function decodeRecord(value: Buffer): MetadataRecord {
  const { id, version } = readPrefix(value, 'metadata')
  const name = nameById.get(id)
  if (name === undefined) {
    throw new CorruptionError('__cluster_metadata-0', `unknown record: type ${id}`)
  }
  if (version > DEFINITIONS[name].versions[1]) {
    throw new CorruptionError('__cluster_metadata-0', `unknown version ${version} of ${name}`)
  }
  return { type: name, ...DEFINITIONS[name].decode(value) } as MetadataRecord
}

export function credentialRecord(
  { name, mechanism }: { readonly name: string; readonly mechanism: number },
  { successor, ...credential }: ScramCredential,
): RecordOf<'UserScramCredentialRecord'> {
  return {
    type: 'UserScramCredentialRecord',
    name,
    mechanism,
    ...credential,
    successorSalt: successor?.salt ?? null,
    successorStoredKey: successor?.storedKey ?? null,
    successorIterations: successor?.iterations ?? 0,
  }
}

/** Builds a NoOpRecord with only the given fields set. */
export function noOpRecord(
  fields: Partial<Omit<RecordOf<'NoOpRecord'>, 'type'>>,
): RecordOf<'NoOpRecord'> {
  return {
    type: 'NoOpRecord',
    clusterId: null,
    deletedTopicIds: null,
    recoveryId: null,
    loginSecret: null,
    ...fields,
  }
}

const UNCHANGED = {
  isr: null,
  leader: NO_LEADER_CHANGE,
  replicas: null,
  removingReplicas: null,
  addingReplicas: null,
  leaderRecoveryState: -1,
  directories: null,
  eligibleLeaderReplicas: null,
  lastKnownElr: null,
} as const

/** Builds a PartitionChangeRecord. Omitted fields are left unchanged. */
export function partitionChangeRecord(
  topicId: string,
  partitionId: number,
  change: Partial<Omit<RecordOf<'PartitionChangeRecord'>, 'type' | 'topicId' | 'partitionId'>>,
): RecordOf<'PartitionChangeRecord'> {
  return { type: 'PartitionChangeRecord', topicId, partitionId, ...UNCHANGED, ...change }
}
