/** The controller's side of the mirror: it changes the metadata, and collects the status. */
import { within } from '../../base/clock.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { nextTurn } from '../../base/slices.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type {
  AlterMirrorRequest,
  Anchor,
  MirrorAction,
  MirrorGroup,
  MirrorSource,
  MirrorStatus,
  PartitionStatus,
  TopicStatus,
} from '../../base/wire/messages/mirror.ts'
import { RETURN_NOTES } from '../../base/wire/messages/mirror.ts'
import type { World } from '../../base/world.ts'
import type { Decision, View } from '../../kafka/metadata/controller/decision.ts'
import { newUuid } from '../../kafka/metadata/identity/meta-properties.ts'
import {
  leaderOf,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
} from '../../kafka/metadata/image/image.ts'
import {
  awaitsPromotion,
  deletedTopics,
  isMirrored,
  mirrorOf,
  returnNote,
  revocationsOf,
  storedAnchors,
  type TopicRole,
  topicRoles,
} from '../../kafka/metadata/image/mirror.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import {
  decideAddTopic,
  decideConnect,
  decideDelete,
  decideDiscard,
  decideNote,
  decidePromote,
  decideReturn,
  expectMirror,
  type MirrorNote,
  mirroredTopic,
} from '../../kafka/metadata/tier/mirror-changes.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { lookUpTopics, type TopicOffsets } from '../../libraries/client/admin/mirror.ts'
import { once, remoteRequests } from '../../libraries/client/admin/requests.ts'
import { listTopics } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { allOf } from '../../storage/log/concurrency.ts'
import { failed, failureOf, type NodeCalls, type RestoredPositions } from '../backup/calls.ts'
import { coordinatorOf, type PositionDeps } from '../backup/positions.ts'
import { sourceClient } from './source-client.ts'

/** Both are well below the timeout of the call that waits for them. */
const SOURCE_TIMEOUT_MS = 5000
const NODE_TIMEOUT_MS = 3000
const TOPICS_PER_TURN = 50

/** `security` is in base64. */
export type Alteration = Omit<AlterMirrorRequest, 'security'> & { readonly security: string }

export interface MirrorMethods {
  // The controller handles these.
  describe(checksSource: boolean): Promise<MirrorStatus | null>
  alter(request: Alteration): Promise<string>
  note(note: MirrorNote): Promise<void>
  /** Returns the partitions that a node copies, each with its topic's ID. */
  copies(_: null): Promise<[string, PartitionStatus][]>
  /** Stores the positions of one group on its coordinator. */
  position(request: { metadataOffset: number; topics: RestoredPositions[] }): Promise<void>
}

export interface MirrorServiceDeps extends PositionDeps {
  readonly world: World
  readonly clusterId: string
  readonly ignoresCase: boolean
  readonly calls: NodeCalls<MirrorMethods>
  /** The node's client of the source. Throws UserError. */
  source(): Cluster
}

export class MirrorService {
  readonly #deps: MirrorServiceDeps
  #random: Random | undefined

  constructor(deps: MirrorServiceDeps) {
    this.#deps = deps
  }

  get #image(): MetadataImage {
    const { controller, quorum } = this.#deps.member
    if (!controller.leads) throw new NotLeaderError('the controller has moved')
    return quorum.image
  }

  #decide<T>(decision: (view: View) => Decision<T>): Promise<T> {
    return this.#deps.member.controller.decide(decision)
  }

  note(note: MirrorNote): Promise<void> {
    return this.#decide((view) => decideNote(view, note))
  }

  async alter(request: Alteration): Promise<string> {
    const { member, world, ignoresCase } = this.#deps
    const { mirrorId, topics, groups, sources, security } = request
    const action = request.action as MirrorAction
    this.#random ??= world.random.split('mirror')
    const random = this.#random
    if (action === 'connect' && sources.length === 1) {
      await this.#checkSource(sources[0]!, security)
      return this.#decide((view) => decideConnect(view, newUuid(random), sources[0]!, security))
    }
    if (action === 'add') {
      const deps = { random, ignoresCase, nowMs: member.mesh.time.asClock().nowMs() }
      for (let at = 0; at < topics.length; at += TOPICS_PER_TURN) {
        const some = topics.slice(at, at + TOPICS_PER_TURN)
        await allOf(
          some.map((one) => this.#decide((it) => decideAddTopic(it, deps, mirrorId, one))),
        )
        await nextTurn(world.clock)
      }
    } else if (action === 'position') {
      expectMirror(this.#image, mirrorId)
      await allOf(groups.map((group) => this.#position(group)))
    } else if (action === 'discard') {
      await this.#decide((view) => decideDiscard(view, mirrorId, topics))
    } else if (action === 'promote') {
      await this.#decide((view) => decidePromote(view, mirrorId, topics))
    } else if (action === 'delete') await this.#decide((view) => decideDelete(view, mirrorId))
    else if (action === 'return' || action === 'return-renumbered' || action === 'returned') {
      await this.#decide((view) => decideReturn(view, mirrorId, topics, request.anchors))
    } else throw new Unavailable(INVALID_REQUEST, `The mirror action '${action}' is not valid`)
    return mirrorId
  }

  /** The command may reach the source from a network that the nodes are not in. */
  async #checkSource({ bootstrap, clusterId }: MirrorSource, secret: string): Promise<void> {
    const { world, member } = this.#deps
    if (clusterId === this.#deps.clusterId) throw failed('A cluster cannot mirror itself')
    let cluster: Cluster | undefined
    try {
      cluster = sourceClient(world, bootstrap, secret)
      const found = await this.#inTime(cluster.metadata([]))
      if (found.clusterId !== clusterId) throw new UserError(`it finds cluster ${found.clusterId}`)
    } catch (error) {
      const { nodeId } = member.self
      throw failed(`Node ${nodeId} cannot use the source at ${bootstrap}: ${messageOf(error)}`)
    } finally {
      await cluster?.close()
    }
  }

  async #inTime<T>(response: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    await within(this.#deps.world.clock, SOURCE_TIMEOUT_MS, response.then(settle, settle))
    if (isSettled) return response
    throw new UserError(`no response within ${SOURCE_TIMEOUT_MS} ms`)
  }

  async #position({ groupId, isShare, topics }: MirrorGroup): Promise<void> {
    const image = this.#image
    const positions = topics.flatMap(({ name, partitions }): RestoredPositions[] => {
      const topic = mirroredTopic(image, name)
      // A repeated request must not move a group that has begun to read the topic.
      if (!awaitsPromotion(topic) || partitions.length === 0) return []
      if (partitions.some((one) => !topic.partitions[one.partition] || one.offset < 0)) {
        throw failed(`Group ${groupId} has a position that topic ${name} does not have`)
      }
      const offsets = partitions.map((one) => ({ groupId, ...one }))
      if (!isShare) return [{ topicId: topic.id, offsets, shares: [] }]
      const shares = offsets.map(({ partition, offset: startOffset }) => {
        return { groupId, partition, startOffset, batches: [] }
      })
      return [{ topicId: topic.id, offsets: [], shares }]
    })
    if (positions.length === 0) return
    const nodeId = await coordinatorOf(this.#deps, groupId)
    const request = { metadataOffset: image.offset, topics: positions }
    await this.#deps.calls.call(nodeId, 'position', request)
  }

  async describe(checksSource: boolean): Promise<MirrorStatus | null> {
    const image = this.#image
    const mirror = mirrorOf(image)
    if (mirror === undefined) return null
    const all = [...image.topics.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    const topics = all.filter((topic) => isMirrored(image, topic))
    let sourceError: string | null = null
    let uncopiedTopics: string[] = []
    const lookUp = async () => {
      const requests = once(remoteRequests(this.#deps.source()))
      const names = topics.map(({ name }) => name)
      const [found, listed] = await this.#inTime(
        Promise.all([lookUpTopics(requests, names, { at: 'latest' }), listTopics(requests)]),
      )
      uncopiedTopics = listed.filter((name) => !image.topics.has(name))
      return found
    }
    const onFailure = (error: unknown): undefined => {
      sourceError = messageOf(error)
    }
    const [copies, ends] = await Promise.all([
      this.#copies(image, topics),
      checksSource ? lookUp().catch(onFailure) : undefined,
    ])
    const withRole = (role: TopicRole) =>
      all.flatMap(({ id, name }) => (topicRoles(image).get(id) === role ? name : []))
    return {
      ...mirror,
      sourceError,
      ownTopics: withRole('own'),
      returnedTopics: withRole('returned'),
      returnNotes: withRole('returned').map((topic) => {
        const { id } = image.topics.get(topic)!
        const notes = RETURN_NOTES.map((note) => [note, returnNote(image, id, note)])
        return { topic, ...Object.fromEntries(notes) }
      }),
      revoked: revocationsOf(image, mirror.id),
      deletedTopics: deletedTopics(image),
      uncopiedTopics,
      anchors: all.flatMap((topic) => anchorsOf(image, topic)),
      topics: topics.map((topic) => statusOf(image, topic, copies, ends)),
    }
  }

  /** By `topicId/partition`. A node that does not respond is left out. */
  async #copies(image: MetadataImage, topics: readonly TopicImage[]) {
    const copying = topics.flatMap(({ partitions }) => partitions).filter(isCopied)
    const nodeIds = new Set(copying.map((partition) => leaderOf(image, partition)))
    const copies = new Map<string, PartitionStatus>()
    const ask = async (nodeId: number) => {
      const found = await this.#deps.calls.call(nodeId, 'copies', null, NODE_TIMEOUT_MS)
      for (const [topicId, status] of found) copies.set(`${topicId}/${status.partition}`, status)
    }
    await Promise.all([...nodeIds].map((nodeId) => nodeId >= 0 && ask(nodeId).catch(failureOf)))
    return copies
  }
}

const isCopied = ({ restore }: PartitionImage) => restore !== undefined && restore.stage !== 'done'

function anchorsOf(image: MetadataImage, { id, name, partitions }: TopicImage): Anchor[] {
  const stored = storedAnchors(image)
  return (stored.size > 0 ? partitions : []).flatMap(({ index: partition }) => {
    const [offset, sourceOffset] = stored.get(`${id}/${partition}`)?.split(':').map(Number) ?? []
    return offset === undefined
      ? []
      : { topic: name, partition, offset, sourceOffset: sourceOffset! }
  })
}

function statusOf(
  image: MetadataImage,
  { id, name, partitions }: TopicImage,
  copies: ReadonlyMap<string, PartitionStatus>,
  ends: ReadonlyMap<string, TopicOffsets> | undefined,
): TopicStatus {
  const sourceTopicId = partitions[0]!.restore!.sourceTopicId
  const statuses = partitions.flatMap((partition): PartitionStatus[] => {
    const { index, restore } = partition
    if (restore === undefined) return [] // The partition was added after the promotion.
    const copy = copies.get(`${id}/${index}`)
    const found = ends?.get(name)
    const end = ends && (found?.id === sourceTopicId ? found.offsets[index] : -1)
    const isLeaderless = isCopied(partition) && leaderOf(image, partition) < 0
    const error = restore.stopReason || (isLeaderless ? 'The partition has no leader' : null)
    const status: PartitionStatus = {
      partition: index,
      copiedOffset: -1,
      hasOpenTransaction: false,
      error,
      state: restore.stopReason ? 'stopped' : isLeaderless ? 'retrying' : 'starting',
      ...(isCopied(partition) && copy),
      sourceEndOffset: end ?? copy?.sourceEndOffset ?? -1,
    }
    if (restore.stage === 'positions') return [status]
    const state = restore.stage === 'done' ? 'promoted' : 'promoting'
    return [{ ...status, state, copiedOffset: restore.source.endOffset }]
  })
  return { name, sourceTopicId, partitions: statuses }
}
