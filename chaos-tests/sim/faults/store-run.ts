/**
 * Carries out a plan's steps for the object store. At the end, it restores every successful backup
 * in a rebuilt cluster.
 */
import { messageOf } from '../../../base/errors.ts'
import * as admin from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { type RestoredPartition, wrongRestore } from '../../checkers/backups.ts'
import type { Violation } from '../../checkers/history.ts'
import type { Recorder } from '../observers/recorder.ts'
import { StoreWatch } from '../observers/store-watch.ts'
import type { SimCluster } from '../runner/cluster.ts'
import type { Plan } from '../runner/plan.ts'
import { isCompacted } from '../runner/topics.ts'
import { ClientContext } from '../workloads/client-context.ts'
import { decodePayload } from '../workloads/payload.ts'
import { STORE, type StoreStep } from './store-steps.ts'

const TIMEOUT_MS = 10_000
const RESTORE_LIMIT_MS = 300_000
/** A twin deletes whatever it can, as soon as it can. */
const HASTY = { 'backup.retention.ms': '1', 'remote.log.delete.delay.ms': '1000' }

export class StoreRun {
  readonly watch: StoreWatch
  readonly #plan: Plan
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  readonly #backups: { readonly id: string; readonly startMs: number }[] = []
  #contexts = 0
  #isHealed = false

  constructor(plan: Plan, cluster: SimCluster, recorder: Recorder) {
    this.#plan = plan
    this.#cluster = cluster
    this.#recorder = recorder
    this.watch = new StoreWatch(cluster, Number(plan.settings['backup.retention.ms']))
  }

  schedule(onError: (error: unknown) => void): void {
    for (const step of this.#plan.storeSteps ?? []) {
      this.#cluster.sim.scheduler.after(step.atMs * 1000, 'store', () => {
        const { name, forMs } = step
        const atMs = this.#cluster.nowMs
        this.#recorder.add({ op: 'fault', name: `store ${name}`, target: STORE, atMs, forMs })
        this.#run(step).catch(onError)
      })
    }
  }

  heal(): void {
    this.#isHealed = true
    const usual = { outage: undefined, faultProbability: 0, latencyMsMax: 2 }
    Object.assign(this.#cluster.sim.bucket(STORE), usual)
  }

  async #run({ name, forMs }: StoreStep): Promise<void> {
    if (name === 'backup') return this.#backUp()
    if (name === 'clone' || name === 'rebuilt') return this.#runTwin(name, forMs)
    const bucket = this.#cluster.sim.bucket(STORE)
    const [field, value, usual] = (
      {
        outage: ['outage', 'unavailable', undefined],
        lossy: ['faultProbability', 0.1, 0],
        slow: ['latencyMsMax', 500, 2],
      } as const
    )[name]
    if (!this.#isHealed) Object.assign(bucket, { [field]: value })
    await this.#contextOf(this.#cluster).pause(forMs)
    Object.assign(bucket, { [field]: usual })
  }

  #contextOf(cluster: SimCluster): ClientContext {
    const name = `store-${++this.#contexts}`
    const { bootstrap, sim } = cluster
    const parts = { name, bootstrap, recorder: this.#recorder, random: sim.random.split(name) }
    return new ClientContext({ ...parts, world: cluster.clientWorld(name) })
  }

  async #backUp(): Promise<void> {
    const client = this.#contextOf(this.#cluster).connect(TIMEOUT_MS)
    const startMs = this.#cluster.nowMs
    const backup = await admin.createBackup(remoteRequests(client), {}).catch(ignoreFailure)
    if (backup !== undefined) this.#backups.push({ id: backup.id, startMs })
    await client.close()
  }

  /** The twin takes backups and deletes its topics. Afterwards, the operator claims the store. */
  async #runTwin(kind: 'clone' | 'rebuilt', forMs: number): Promise<void> {
    const operator = this.#contextOf(this.#cluster)
    const twin = this.#cluster.twin(kind, kind, HASTY)
    // A copy cannot be told from its original until the original has renewed its claim.
    const sequence = this.watch.sequence + 2
    while (this.watch.sequence < sequence) await operator.pause(500)
    for (const node of twin.nodes) twin.start(node)
    const context = this.#contextOf(twin)
    const client = clientOn(context.connect(TIMEOUT_MS), context.random, { log: () => {} })
    const names = this.#plan.topics.map(({ name }) => name)
    const misuse = async () => {
      while (twin.running.length < twin.nodes.length) await context.pause(100)
      if (kind === 'rebuilt') await client.admin.createTopics(names).catch(ignoreFailure)
      await client.admin.createBackup().catch(ignoreFailure)
      await client.admin.deleteTopics(names).catch(ignoreFailure)
      await client.admin.createBackup().catch(ignoreFailure)
    }
    void misuse()
    await operator.pause(forMs)
    for (const node of twin.nodes) twin.kill(node)
    twin.sim.host(context.name).kill()
    await operator.pause(2000)
    const own = operator.connect(TIMEOUT_MS)
    if (kind === 'clone') await admin.claimStore(remoteRequests(own)).catch(ignoreFailure)
    await own.close()
  }

  /** Stops the cluster, so that no more backups expire, and restores those that are left. */
  async restoreAll(): Promise<Violation[]> {
    const { sim, nodes } = this.#cluster
    const twin = this.#cluster.twin('rebuilt', 'restore')
    for (const node of nodes) this.#cluster.kill(node)
    // Restoring under another name needs this release on all nodes, whichever took the backup.
    for (const node of twin.nodes) node.isUpgraded = false
    for (const node of twin.nodes) twin.start(node)
    await sim.runUntil(() => twin.running.length === nodes.length, RESTORE_LIMIT_MS)
    const violations: Violation[] = []
    for (const { id, startMs } of this.#backups.filter(({ id }) => this.watch.has(id))) {
      try {
        for (const one of await sim.complete(this.#restore(twin, id), RESTORE_LIMIT_MS)) {
          const backup = { id, startMs, cutMs: this.watch.cutMs(id) }
          this.#cluster.countCheck('wrong-restore')
          violations.push(...wrongRestore(this.#recorder.entries, backup, one))
        }
      } catch (error) {
        violations.push({ checker: 'wrong-restore', message: `backup ${id}: ${messageOf(error)}` })
      }
    }
    for (const node of twin.nodes) twin.kill(node)
    return violations
  }

  async #restore(twin: SimCluster, id: string): Promise<RestoredPartition[]> {
    const client = this.#contextOf(twin).connect(TIMEOUT_MS)
    const restored: RestoredPartition[] = []
    for (const topic of this.#plan.topics) {
      const as = `${topic.name}-${id}`
      // Compaction would hide what the backup lacks or should not have.
      const configs = { 'cleanup.policy': 'delete', 'retention.ms': -1 }
      await admin.restoreBackup(remoteRequests(client), { id, topics: [topic.name], as, configs })
      for (let partition = 0; partition < topic.partitions; partition++) {
        const fetcher = new Fetcher(client, { startAt: 'earliest', maxWaitMs: 100 })
        const endOffset = await fetcher.offset(as, partition, 'latest')
        await fetcher.assign([{ topic: as, partition }])
        const records: RestoredPartition['records'][number][] = []
        while (fetcher.positions()[0]!.offset < endOffset) {
          for (const { offset, key, value } of await fetcher.poll()) {
            records.push({ offset, key: String(key), value: value && decodePayload(value) })
          }
        }
        restored.push({ topic: topic.name, partition, isCompacted: isCompacted(topic), records })
      }
    }
    await client.close()
    return restored
  }
}

/** Faults may make any request fail. A TypeError is a bug. */
function ignoreFailure(error: unknown): undefined {
  if (error instanceof TypeError) throw error
}
