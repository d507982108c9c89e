/**
 * A node's part in the mirror (docs/internals/decisions/0037-mirror.md). It copies the mirrored
 * partitions that it leads, passes client requests to the controller, and serves calls of nodes.
 */
import { delay, type Timer } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { NONE, NOT_CONTROLLER, REQUEST_TIMED_OUT } from '../../base/wire/errors.ts'
import type { BackupResponse } from '../../base/wire/messages/backups.ts'
import type { AlterMirrorRequest, MirrorPort } from '../../base/wire/messages/mirror.ts'
import { type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import { mirrorOf } from '../../kafka/metadata/image/mirror.ts'
import type { MirrorNote } from '../../kafka/metadata/tier/mirror-changes.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { Partition } from '../../replication/partition.ts'
import { Slots } from '../../storage/log/concurrency.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import { failureOf, NodeCalls, serveCall } from '../backup/calls.ts'
import { restorePositions } from '../backup/positions.ts'
import type { Relay } from '../relay/relay.ts'
import { termOf } from '../tier/node-tier.ts'
import type { LeaderTerm } from '../tier/terms.ts'
import { Feed } from './feed.ts'
import { type MirrorMethods, MirrorService, type MirrorServiceDeps } from './mirror-service.ts'
import { PartitionCopy } from './partition-copy.ts'
import { sourceClient, storedSecret } from './source-client.ts'

const MIRROR_SERVICE = 'mirror'
const TICK_MS = 200
const METADATA_WAIT_MS = 5000
/** A promotion ends all copies concurrently, and their requests must not delay the heartbeats. */
const CONCURRENT_FINISHES = 32

export interface NodeMirrorDeps extends Omit<MirrorServiceDeps, 'calls' | 'source'> {
  readonly logger: Logger
  readonly relay: Relay
}

export class NodeMirror implements MirrorPort {
  readonly #deps: NodeMirrorDeps
  readonly #calls: NodeCalls<MirrorMethods>
  readonly #methods: MirrorMethods
  readonly #copies = new Map<Partition, PartitionCopy>()
  readonly #finishing = new Slots(CONCURRENT_FINISHES)
  /** `key` identifies the addresses and credentials, as of the metadata `configs`. */
  #source: { readonly feed: Feed; readonly key: string; configs: unknown } | undefined
  #timer: Timer | undefined
  #unsubscribe: (() => void) | undefined
  #isClosed = false

  constructor(deps: NodeMirrorDeps) {
    const calls = new NodeCalls<MirrorMethods>(deps.relay, MIRROR_SERVICE)
    const service = new MirrorService({ ...deps, calls, source: () => this.#feed().cluster })
    this.#deps = deps
    this.#calls = calls
    deps.relay.serve(MIRROR_SERVICE, (_user, request) => this.#serve(request))
    this.#methods = {
      describe: (checksSource) => service.describe(checksSource),
      alter: (request) => service.alter(request),
      note: (note) => service.note(note),
      copies: async () => this.copies.map(({ term, status }) => [term.topicId, status]),
      async position({ metadataOffset, topics }) {
        try {
          await deps.member.quorum.whenApplied(metadataOffset, METADATA_WAIT_MS)
          await restorePositions(deps, topics)
        } catch (error) {
          // The client retries, because a coordinator may be loading or moving.
          throw new Unavailable(REQUEST_TIMED_OUT, failureOf(error).message)
        }
      },
    }
  }

  /** The copies of the partitions that this node leads. */
  get copies(): PartitionCopy[] {
    return [...this.#copies.values()].filter(({ term }) => term.isCurrent())
  }

  get #image(): MetadataImage {
    return this.#deps.member.quorum.image
  }

  /** A cluster without a mirror has no timer. */
  start(): void {
    this.#unsubscribe = this.#deps.member.quorum.onApplied(() => this.#schedule())
    this.#schedule()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#unsubscribe?.()
    this.#timer?.cancel()
    await this.#disconnect()
  }

  describe(checksSource: boolean, isVisible: (topic: string) => boolean): Promise<BackupResponse> {
    return this.#respond(async () => {
      const status = await this.#calls.call(this.#controllerId, 'describe', checksSource)
      if (status === null) return null
      return {
        ...status,
        topics: status.topics.filter(({ name }) => isVisible(name)),
        ownTopics: status.ownTopics.filter(isVisible),
        returnedTopics: status.returnedTopics.filter(isVisible),
        returnNotes: status.returnNotes.filter(({ topic }) => isVisible(topic)),
        deletedTopics: status.deletedTopics.filter(({ name }) => isVisible(name)),
        uncopiedTopics: status.uncopiedTopics.filter(isVisible),
        anchors: status.anchors.filter(({ topic }) => isVisible(topic)),
      }
    })
  }

  alter(request: AlterMirrorRequest): Promise<BackupResponse> {
    const alteration = { ...request, security: request.security.toString('base64') }
    return this.#respond(() => this.#calls.call(this.#controllerId, 'alter', alteration))
  }

  #serve(body: Buffer): Promise<Buffer> {
    return serveCall(() => {
      if (!this.#isClosed) return this.#methods
      throw new Unavailable(NOT_CONTROLLER, `Node ${this.#deps.member.self.nodeId} is stopping`)
    }, body)
  }

  get #controllerId(): number {
    const { leaderId } = this.#deps.member.quorum
    if (leaderId < 0) throw new Unavailable(NOT_CONTROLLER, 'The metadata quorum has no leader')
    return leaderId
  }

  async #respond(call: () => Promise<unknown>): Promise<BackupResponse> {
    const result = Buffer.from(JSON.stringify(await call()))
    return { errorCode: NONE, errorMessage: null, result }
  }

  #schedule(): void {
    const isIdle = !mirrorOf(this.#image) && this.#copies.size === 0 && !this.#source
    if (this.#timer !== undefined || this.#isClosed || isIdle) return
    this.#timer = this.#deps.world.clock.after(TICK_MS, () => {
      this.#timer = undefined
      this.#tick()
      this.#schedule()
    })
  }

  #tick(): void {
    const { partitions } = this.#deps
    if (this.#source !== undefined && this.#source.configs !== this.#image.configs) {
      this.#source.configs = this.#image.configs
      if (this.#source.key !== this.#sourceKey()) void this.#disconnect()
    }
    for (const [partition, copy] of this.#copies) {
      if (copy.term.isCurrent()) continue
      copy.wake()
      this.#copies.delete(partition)
    }
    for (const partition of partitions.all()) {
      if (!partition.tier.isMirroring || partition.state !== 'leading') continue
      const { restore } =
        topicById(this.#image, partition.topicId)?.partitions[partition.index] ?? {}
      if (restore === undefined || restore.stage === 'done') continue
      if (!this.#copies.has(partition)) {
        this.#copies.set(partition, new PartitionCopy(this.#copyDeps(partition), restore))
      }
      this.#copies.get(partition)!.update(restore)
    }
  }

  #copyDeps(partition: Partition) {
    const { world, logger, member } = this.#deps
    const term = termOf(partition, member)
    return {
      term,
      logger,
      clock: world.clock,
      finishing: this.#finishing,
      feed: () => this.#feed(),
      nowMs: () => member.mesh.time.asClock().nowMs(),
      note: (changes: MirrorNote['changes']) => this.#note(term, changes),
      sleep: async (delayMs: number) => {
        if (this.#isClosed) throw new Superseded('the node is stopping')
        await delay(world.clock, delayMs)
      },
    }
  }

  async #note({ topicId, index, leaderEpoch }: LeaderTerm, changes: MirrorNote['changes']) {
    try {
      await this.#calls.call(this.#controllerId, 'note', { topicId, index, leaderEpoch, changes })
    } catch (error) {
      throw new Superseded(failureOf(error).message)
    }
  }

  #sourceKey(): string | undefined {
    const bootstrap = mirrorOf(this.#image)?.source.bootstrap
    try {
      return bootstrap && `${bootstrap} ${storedSecret(this.#image, this.#deps.member.vault?.())}`
    } catch (error) {
      if (error instanceof UserError) return undefined
      throw error
    }
  }

  /** Throws UserError. */
  #feed(): Feed {
    if (this.#source !== undefined) return this.#source.feed
    const { world, member } = this.#deps
    const image = this.#image
    const bootstrap = mirrorOf(image)?.source.bootstrap
    if (bootstrap === undefined || this.#isClosed) throw new UserError('The mirror has ended')
    const cluster = sourceClient(world, bootstrap, storedSecret(image, member.vault?.()))
    const rate = () => {
      const { throttleRate = -1 } = mirrorOf(this.#image)?.source ?? {}
      return throttleRate > 0 ? throttleRate : Number.POSITIVE_INFINITY
    }
    const feed = new Feed(cluster, {
      rate,
      trackAllocation: (bytes) => world.trackAllocation?.(bytes),
    })
    this.#source = { feed, key: this.#sourceKey()!, configs: image.configs }
    return feed
  }

  async #disconnect(): Promise<void> {
    const closed = this.#source?.feed.cluster.close()
    this.#source = undefined
    for (const copy of this.#copies.values()) copy.restart()
    await closed
  }
}
