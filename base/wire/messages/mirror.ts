/**
 * The schemas of DescribeMirror and AlterMirror (docs/internals/decisions/0037-mirror.md). Only
 * Odradek's own clients send them, so a result is a JSON document.
 */

import { defineApiSchema } from '../api-schema.ts'
import { array, bool, bytes, type Infer, int32, int64, string, struct } from '../schema.ts'
import type { DeleteAclsResponse } from './31-delete-acls.ts'
import { type BackupResponse, describeBackups } from './backups.ts'

const source = struct({
  clusterId: string(),
  bootstrap: array(string()),
  /** The bytes per second that each node may copy, or -1. */
  throttleRate: int64(),
  /** The remaining fields are only stored, so that later commands need not be given them again. */
  include: array(string()),
  exclude: array(string()),
  configFile: string(),
  sourceRegistry: string(),
  registry: string(),
})

const topic = struct({
  name: string(),
  sourceTopicId: string(),
  partitionCount: int32(),
  /** The settings of a new copy, or the `ReturnNotes` of the way back. */
  configs: array({ name: string(), value: string() }),
  /** The source's range of each partition, in a promotion. */
  ranges: array({ earliestOffset: int64(), endOffset: int64() }),
})

/** The positions of one group. A share group's offset is its start offset. */
const group = struct({
  groupId: string(),
  isShare: bool(),
  topics: array({
    name: string(),
    partitions: array({ partition: int32(), offset: int64(), metadata: string() }),
  }),
})

/** The ends of a partition in both clusters, which are the same unless it was renumbered. */
const anchor = struct({
  topic: string(),
  partition: int32(),
  offset: int64(),
  sourceOffset: int64(),
})

const alterRequest = struct({
  /** A `MirrorAction`. */
  action: string(),
  /** The mirror that the command has seen, or '' if it has seen none. */
  mirrorId: string(),
  /** Has one element for `connect`. */
  sources: array(source),
  /** The TLS and SASL settings for `connect`, as a `ClientSecurity` in JSON. */
  security: bytes(),
  topics: array(topic),
  groups: array(group),
  /** Where a complete way back has ended. */
  anchors: array(anchor),
})

/**
 * `connect` creates the mirror or changes its source's settings, `add` creates or grows topics, and
 * `position` stores the positions of groups. `discard` deletes copies that have not been promoted.
 * `return` records the progress of the way back. The last two mean the same; see
 * docs/internals/migrations.md#due-for-deletion.
 */
export type MirrorAction =
  | 'connect'
  | 'add'
  | 'discard'
  | 'position'
  | 'promote'
  | 'delete'
  | 'return'
  | 'return-renumbered'
  | 'returned'

export type AlterMirrorRequest = Infer<typeof alterRequest>
export type MirrorSource = Infer<typeof source>
export type MirrorTopic = Infer<typeof topic>
export type Anchor = Infer<typeof anchor>
export type MirrorGroup = Infer<typeof group>

export interface Mirror {
  readonly id: string
  readonly source: MirrorSource
}

export interface PartitionStatus {
  readonly partition: number
  /** A `promoting` partition is promoted, but does not accept writes yet. */
  readonly state: 'starting' | 'copying' | 'retrying' | 'stopped' | 'promoting' | 'promoted'
  /** The end of the committed copy, or the offset of the promotion. -1 if it is not known. */
  readonly copiedOffset: number
  /** -1 if it is not known. */
  readonly sourceEndOffset: number
  readonly hasOpenTransaction: boolean
  readonly error: string | null
}

export interface TopicStatus {
  readonly name: string
  readonly sourceTopicId: string
  readonly partitions: readonly PartitionStatus[]
}

/**
 * What the way back records for a topic: whether it is renumbered, hashes of the positions that it
 * has moved, and the changes that restore the limits that it has lifted in the source.
 */
export const RETURN_NOTES = ['renumbered', 'positions', 'lifted'] as const
export type ReturnNotes = { readonly [name in (typeof RETURN_NOTES)[number]]?: string }

/** A topic that is deleted here is `deleted` if it was promoted, and otherwise `discarded`. */
export interface DeletedTopic {
  readonly name: string
  readonly state: 'deleted' | 'discarded'
}

type DeletedAcl = DeleteAclsResponse['filterResults'][number]['matchingAcls'][number]

/** An ACL or a quota that has been deleted here since the mirror was created. */
export interface Revocation {
  readonly acl?: Omit<DeletedAcl, 'errorCode' | 'errorMessage'> & { readonly patternType: number }
  /** The quota's name, a space, and the `quotaKey` of its entity. */
  readonly quota?: string
}

export interface MirrorStatus extends Mirror {
  readonly topics: readonly TopicStatus[]
  /** The topics that this cluster had before the mirror. */
  readonly ownTopics: readonly string[]
  /** The topics that `mirror back` has begun to copy to the source. */
  readonly returnedTopics: readonly string[]
  readonly anchors: readonly Anchor[]
  readonly revoked: readonly Revocation[]
  readonly returnNotes: readonly (ReturnNotes & { readonly topic: string })[]
  readonly deletedTopics: readonly DeletedTopic[]
  /** The source's topics that this cluster lacks, if the source was checked. */
  readonly uncopiedTopics: readonly string[]
  /** Why the controller could not look up the source's end offsets. */
  readonly sourceError: string | null
}

export interface MirrorPort {
  /** The result is a `MirrorStatus`, or null. */
  describe(checksSource: boolean, isVisible: (topic: string) => boolean): Promise<BackupResponse>
  /** The result is the mirror's ID. */
  alter(request: AlterMirrorRequest): Promise<BackupResponse>
}

export const describeMirror = defineApiSchema({
  key: 1003,
  name: 'DescribeMirror',
  /** Version 1 has the same fields. It shows that the node counts retention from the append. */
  versions: [0, 1],
  flexibleSince: 0,
  /** Without `checksSource`, the source's end offsets are those of the last fetch. */
  request: struct({ checksSource: bool() }),
  response: describeBackups.response,
})

export const alterMirror = defineApiSchema({
  key: 1004,
  name: 'AlterMirror',
  versions: [0, 0],
  flexibleSince: 0,
  request: alterRequest,
  response: describeBackups.response,
})

/** The number of offsets that have yet to be copied, or undefined if that is not known. */
export function lagOf(status: PartitionStatus): number | undefined {
  const { state, copiedOffset, sourceEndOffset } = status
  if (isPromoted(state)) return 0
  if (copiedOffset < 0 || sourceEndOffset < 0) return undefined
  return Math.max(0, sourceEndOffset - copiedOffset)
}

export const isPromoted = (state: PartitionStatus['state']): boolean =>
  state === 'promoting' || state === 'promoted'

/** Describes a partition that needs the operator's attention. */
export function problemOf(
  mirror: MirrorStatus,
  topic: string,
  status: PartitionStatus,
): string | undefined {
  const { state, copiedOffset, sourceEndOffset, error } = status
  if (error !== null) return error
  if (!isPromoted(state) || sourceEndOffset <= copiedOffset) return undefined
  if (mirror.returnedTopics.includes(topic)) return undefined
  return (
    `A producer has written offsets ${copiedOffset}-${sourceEndOffset - 1} to the source since ` +
    'the promotion, and they are not in this cluster'
  )
}

const STATES_BY_URGENCY = ['stopped', 'retrying', 'starting', 'copying', 'promoting'] as const

/** A topic has the state of its most urgent partition. */
export function summaryOf(mirror: MirrorStatus, { name, partitions }: TopicStatus) {
  const lags = partitions.map(lagOf)
  const urgent = STATES_BY_URGENCY.find((state) => partitions.some((one) => one.state === state))
  return {
    name,
    partitionCount: partitions.length,
    state: urgent ?? ('promoted' as const),
    lag: lags.includes(undefined) ? null : lags.reduce((sum: number, lag) => sum + lag!, 0),
    problems: partitions.flatMap((one) => {
      const message = problemOf(mirror, name, one)
      return message === undefined ? [] : { partition: one.partition, message }
    }),
  }
}
