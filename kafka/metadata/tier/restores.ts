/** The controller's decisions that create the topics of a backup, and advance their restore. */
import type { Random } from '../../../base/random.ts'
import { NONE } from '../../../base/wire/errors.ts'
import type { PartitionCopy } from '../../../storage/tier/format.ts'
import type { Refused } from '../../config/alter.ts'
import { ignoresDefaultPolicy } from '../../config/topic-log-config.ts'
import type { Decision, View } from '../controller/decision.ts'
import { type RestoreImage, type TopicImage, topicById } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { placementNodes } from '../placement/cluster-layout.ts'
import { decideCreateTopics } from '../topics/topic-changes.ts'

export interface TopicCopy {
  readonly name: string
  /** The name in the backup, if it differs. */
  readonly sourceTopic?: string
  readonly replicationFactor: number
  readonly configs: Readonly<Record<string, string>>
  readonly partitions: readonly { readonly copy: PartitionCopy }[]
}

export type BackupName = Pick<RestoreImage, 'clusterId' | 'backupId'>

/** A smaller cluster keeps as many replicas as it has brokers. */
export function restoredReplicas(
  { image, settings }: Pick<View, 'image' | 'settings'>,
  wanted: number,
) {
  const nodes = placementNodes(image, settings)
  const { length } = nodes.filter(({ state }) => state === 'available' || state === 'down')
  return Math.max(1, Math.min(wanted, length))
}

/** Creates a topic with a new ID. Its partitions reject clients until they are restored. */
export function decideRestoreTopic(
  view: View,
  deps: { readonly random: Random; readonly ignoresCase: boolean },
  backup: BackupName,
  { name, sourceTopic = '', replicationFactor, configs, partitions }: TopicCopy,
): Decision<Refused | undefined> {
  const overrides = new Map(Object.entries(configs))
  if (ignoresDefaultPolicy(overrides, view.settings)) overrides.set('cleanup.policy', 'delete')
  const topic = {
    name,
    numPartitions: partitions.length,
    replicationFactor: restoredReplicas(view, replicationFactor),
    assignments: [],
    configs: [...overrides].map(([name, value]) => ({ name, value })),
  }
  const request = { topics: [topic], timeoutMs: 0, validateOnly: false }
  const created = decideCreateTopics(view, deps.random, request, deps.ignoresCase)
  const { errorCode: error, errorMessage, topicId } = created.result.topics[0]!
  if (error !== NONE) return { records: [], result: { error, message: errorMessage ?? '' } }
  const restores = partitions.map(({ copy: source }, index) =>
    restoreRecord(topicId!, index, {
      ...backup,
      stage: 'positions',
      source,
      sourceTopic,
      mirrorId: '',
      sourceTopicId: '',
      syncedMs: 0,
      hasGaps: false,
      stopReason: '',
    }),
  )
  return { records: [...created.records, ...restores], result: undefined }
}

/** Lets the leaders copy the records, once the positions of the groups have been restored. */
export function decideStartCopying({ image }: View, topicId: string): Decision<undefined> {
  const records = (topicById(image, topicId)?.partitions ?? []).flatMap(({ index, restore }) =>
    restore?.stage === 'positions'
      ? restoreRecord(topicId, index, { ...restore, stage: 'copying' })
      : [],
  )
  return { records, result: undefined }
}

export function restoreRecord(
  topicId: string,
  partitionId: number,
  restore: RestoreImage,
): MetadataRecord {
  return { type: 'RestoreRecord', topicId, partitionId, ...restore }
}

export const isRestoring = ({ partitions }: TopicImage): boolean =>
  partitions.some(({ restore }) => restore !== undefined && restore.stage !== 'done')

/** All partitions of a topic leave this stage together. */
export const awaitsPositions = (topic: TopicImage | undefined): boolean =>
  topic?.partitions[0]?.restore?.stage === 'positions'
