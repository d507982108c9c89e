/** A node's backups: it passes client requests to the controller, and serves the calls of nodes. */

import { NONE, NOT_CONTROLLER } from '../../base/wire/errors.ts'
import type { BackupList } from '../../base/wire/messages/backup-results.ts'
import type {
  BackupResponse,
  BackupsPort,
  Permissions,
  StartRequest,
} from '../../base/wire/messages/backups.ts'
import type { World } from '../../base/world.ts'
import { NO_STORE } from '../../kafka/config/object-store.ts'
import { HIDDEN_CAUSE, maySeeCause } from '../../kafka/metadata/tier/backup-failure.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { Relay } from '../relay/relay.ts'
import { listRenewals, showsClaim } from '../tier/claim-objects.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import { BackupService } from './backup-service.ts'
import {
  BACKUP_SERVICE,
  type BackupDeps,
  failed,
  type Methods,
  NodeCalls,
  serveCall,
} from './calls.ts'
import { Cut, HOLD_MS_MAX, type Stored } from './cut.ts'
import { NewestCopies } from './newest-copies.ts'
import { restorePositions } from './positions.ts'
import { restoreStatus } from './restore.ts'

export interface NodeBackupsDeps extends Omit<BackupDeps, 'clock' | 'random' | 'tier' | 'calls'> {
  readonly world: World
  readonly tier: NodeTier | undefined
  readonly relay: Relay
}

export class NodeBackups implements BackupsPort {
  readonly #deps: NodeBackupsDeps
  readonly #calls: NodeCalls<Methods>
  /** These are undefined if the node has no store. */
  readonly #service: BackupService | undefined
  readonly #methods: Methods | undefined
  #cut: Cut | undefined
  #stored: Stored | undefined
  #isClosed = false

  constructor(deps: NodeBackupsDeps) {
    const { world, tier } = deps
    const calls = new NodeCalls<Methods>(deps.relay, BACKUP_SERVICE)
    this.#deps = deps
    this.#calls = calls
    deps.relay.serve(BACKUP_SERVICE, (_user, request) => this.serve(request))
    if (tier === undefined) {
      if (deps.member.settings().number('backup.interval.ms') < 0) return
      const message = `backup.interval.ms is set, but ${NO_STORE}`
      deps.logger.warn(message, { event: 'backup.no_store' })
      return
    }
    const all = { ...deps, tier, calls, clock: tier.clock, random: world.random.split('backup') }
    const service = new BackupService(all)
    this.#service = service
    this.#methods = this.#methodsOf(all, service)
    tier.onTick = () => service.tick()
  }

  /** The age of the newest backup. Undefined unless this node is the controller and knows one. */
  get ageMs(): number | undefined {
    const newestMs = this.#service?.newestMs
    return newestMs && Math.max(0, this.#deps.tier!.clock.nowMs() - newestMs)
  }

  /** `backup.interval.ms`, if this node is the controller and has something to back up. */
  get intervalMs(): number | undefined {
    if (this.#service !== undefined) return this.#service.intervalMs
    // Without a store no backup is ever taken, which the alert then reports.
    const intervalMs = this.#deps.member.settings().number('backup.interval.ms')
    return intervalMs > 0 ? intervalMs : undefined
  }

  describe(jobId: string, permissions: Permissions): Promise<BackupResponse> {
    return this.#ask(async (nodeId) => {
      const result = await this.#calls.call(nodeId, 'describe', jobId)
      const list = result as BackupList
      if (jobId !== '' || list.lastError === null) return result
      const isShown = maySeeCause(this.#deps.member.quorum.image, permissions)
      return isShown ? list : { ...list, lastError: HIDDEN_CAUSE }
    })
  }

  start(request: StartRequest): Promise<BackupResponse> {
    return this.#ask((nodeId) => this.#calls.call(nodeId, 'start', request))
  }

  serve(body: Buffer): Promise<Buffer> {
    const { nodeId } = this.#deps.member.self
    return serveCall(() => {
      if (this.#isClosed) throw new Unavailable(NOT_CONTROLLER, `Node ${nodeId} is stopping`)
      if (this.#methods !== undefined) return this.#methods
      throw failed(`Node ${nodeId} cannot take part in backups: ${NO_STORE}`)
    }, body)
  }

  close(): void {
    this.#isClosed = true
    this.#cut?.close()
  }

  /** Rejects with Unavailable. */
  async #ask(call: (nodeId: number) => Promise<unknown>): Promise<BackupResponse> {
    const { leaderId } = this.#deps.member.quorum
    if (leaderId < 0) throw new Unavailable(NOT_CONTROLLER, 'The metadata quorum has no leader')
    const result = Buffer.from(JSON.stringify(await call(leaderId)))
    return { errorCode: NONE, errorMessage: null, result }
  }

  #methodsOf(deps: BackupDeps, service: BackupService): Methods {
    const newest = new NewestCopies(deps.tier)
    deps.tier.copyOf = (topicId, index) => newest.of(topicId, index)
    const cutOf = (id: string): Cut => {
      if (this.#cut?.id === id) return this.#cut
      throw failed(`Node ${deps.member.self.nodeId} has restarted, or has begun another backup`)
    }
    return {
      describe: (jobId) => service.describe(jobId),
      start: (request) => service.start(request),
      findClaim: async (query) => {
        const isFound = showsClaim(await listRenewals(deps.tier.bucket, query.namespace), query)
        if (isFound) void newest.load(query.backupId)
        return isFound
      },
      scrub: async ({ topic, index, offset, backupId }) => {
        await newest.load(backupId)
        const partition = deps.partitions.find(topic, index)
        if (partition !== undefined) await deps.tier.scrub(partition, offset)
      },
      holdCommits: async ({ cutId, metadataOffset }) => {
        await deps.member.quorum.whenApplied(metadataOffset, HOLD_MS_MAX)
        if (this.#isClosed) return
        this.#cut?.close()
        this.#cut = new Cut(deps, cutId)
        await this.#cut.drainCommits()
      },
      savePositions: (cutId) => cutOf(cutId).savePositions(),
      saveEnds: async (cutId) => cutOf(cutId).saveEnds(),
      copy: async (request) => {
        const { cutId, backupId } = request
        // The sweep may have deleted what an earlier backup stored before it failed.
        if (this.#stored?.backupId !== backupId) this.#stored = { backupId, ranges: new Map() }
        return cutOf(cutId).copy(request, this.#stored)
      },
      abandon: async (cutId) => {
        cutOf(cutId).close()
        this.#cut = undefined
      },
      restorePositions: (request) => restorePositions(deps, [request]),
      restoreStatus: async (topicIds) => restoreStatus(deps, topicIds),
    }
  }
}
