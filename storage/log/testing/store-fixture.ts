/** A store with one log and two log directories, on a simulated disk. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../config.ts'
import { AppendOutcome, type PartitionLog } from '../partition-log.ts'
import type { CopyRank } from '../store/found-logs.ts'
import { LogStore } from '../store/store.ts'

/** The log is created in this directory. */
export const FIRST = '/first'
export const SECOND = '/second'

export class StoreFixture {
  readonly world: SimWorld
  readonly host
  readonly disk
  readonly random: SimRandom
  readonly #config: LogConfig
  store!: LogStore

  private constructor(seed: number, config: Partial<LogConfig>) {
    this.world = new SimWorld(seed)
    this.host = this.world.host('node')
    this.disk = this.host.disk
    this.random = new SimRandom(seed)
    this.#config = { ...DEFAULT_LOG_CONFIG, segmentBytes: 400, ...config }
  }

  /** Returns a store whose log has `count` durable records, with four different keys. */
  static async of(seed: number, count: number, config: Partial<LogConfig> = {}) {
    const fixture = new StoreFixture(seed, config)
    await fixture.start()
    const { store } = fixture
    const topicId = `${'A'.repeat(21)}Q`
    await fixture.done(store.create({ topic: 't', partition: 0, topicId, config: fixture.#config }))
    assert.ok(fixture.log.directory.startsWith(FIRST))
    await fixture.append(count)
    await fixture.done(store.checkpoint())
    return fixture
  }

  get log(): PartitionLog {
    return this.store.get('t', 0) ?? assert.fail('the log is not open')
  }

  done<T>(work: Promise<T>): Promise<T> {
    return this.world.complete(work)
  }

  /** Kills the process, if it runs, and opens the store in a new one. */
  async start(rank?: CopyRank): Promise<void> {
    this.host.kill()
    const deps = this.host.boot()
    this.store = await this.done(LogStore.open({ directories: [FIRST, SECOND], deps }))
    await this.done(this.store.openLogs(() => this.#config, rank))
    this.store.startMaintenance((log) => log.syncedOffset)
  }

  async append(count: number): Promise<void> {
    const { log } = this
    const nowMs = this.host.world.clock.nowMs()
    const context = { leaderEpoch: 0, nowMs, origin: 'client' as const, allowsZstd: true }
    for (let i = 0; i < count; i++) {
      const key = Buffer.from(`k${log.logEndOffset % 4}`)
      const batch = encodeBatch([{ timestampMs: nowMs, key, value: Buffer.from('value') }])
      const outcome = new AppendOutcome()
      log.append(batch, 0, batch.length, context, outcome)
      assert.equal(outcome.error, 0)
      log.write()
    }
    await this.done(log.sync())
  }
}
