/**
 * Tiered storage with a faulty store. Two checks apply: every committed record within retention
 * stays readable, and no object is deleted while a pointer refers to it.
 */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { alterReplicaLogDirs } from '../../../base/wire/messages/34-alter-replica-log-dirs.ts'
import { localStoreSettings } from '../../../kafka/config/object-store.ts'
import { string, topic } from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { decodeDocument, type Manifest, tierDirectory } from '../../../storage/tier/format.ts'
import { Operated } from './operated-cluster.ts'

const SEEDS = seeds(1, 1)
const NAME = 'history'
const history = topic(NAME, { value: string })
const SETTINGS = {
  ...localStoreSettings('store'),
  'remote.log.delete.delay.ms': '1000',
  'transaction.state.log.num.partitions': '1',
  'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
}
const TIERED = {
  'remote.storage.enable': 'true',
  'local.retention.ms': '500',
  'retention.ms': '-1',
}

class Tiered {
  readonly all: Operated
  readonly bucket
  readonly client
  /** The values that a read_committed consumer must receive. */
  readonly committed: string[] = []
  readonly wronglyDeleted: string[] = []

  constructor(all: Operated) {
    this.all = all
    this.bucket = all.cluster.sim.bucket('store')
    this.client = clientOn(all.connect(), new SimRandom('client'))
    this.bucket.onDelete = (key) => {
      if (this.#isReferenced(key)) this.wronglyDeleted.push(key)
    }
  }

  static play(seed: string, scenario: (tiered: Tiered) => Promise<void>, settings = {}) {
    const run = async (all: Operated) => {
      const tiered = new Tiered(all)
      await all.make(NAME, [1, 2, 3])
      await all.ask(tiered.client.admin.alterConfigs({ topic: NAME }, TIERED))
      await scenario(tiered)
      assert.deepEqual(tiered.wronglyDeleted, [], 'a referenced object was deleted')
    }
    const settingsOf = (id: number) => ({ ...SETTINGS, 'broker.rack': `rack-${id}`, ...settings })
    return Operated.play(seed, run, { nodes: 3, settingsOf })
  }

  #isReferenced(key: string): boolean {
    const { image } = this.all
    const manifest = this.all.partition(NAME)?.tier?.range.manifest
    if (image === undefined || !manifest) return false
    const directory = tierDirectory(image.clusterId!, image.topics.get(NAME)!.id, 0)
    const root = `${directory}${manifest}.manifest`
    const bytes = this.bucket.objects.get(root)
    const objects = (bytes && decodeDocument<Manifest>(root, bytes)?.objects) ?? []
    return key === root || objects.some(({ name }) => key.startsWith(directory + name))
  }

  get replica() {
    const leader = this.all.partition(NAME)?.leader ?? -1
    return leader < 0 ? undefined : this.all.node(leader).running?.partitions.find(NAME, 0)
  }

  get logKeys(): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.endsWith('.log')).sort()
  }

  async write(count: number): Promise<void> {
    this.committed.push(...(await this.all.write(NAME, count)))
  }

  alter(configs: Record<string, string>): Promise<void> {
    return this.all.ask(this.client.admin.alterConfigs({ topic: NAME }, configs))
  }

  untilOnlyTiered(): Promise<void> {
    return this.all.until('the local log is empty', () => {
      const { replica } = this
      return replica?.isLeader === true && replica.logStartOffset === replica.logEndOffset
    })
  }

  async expectReadable(client = this.client): Promise<void> {
    const read = async () => {
      const values: (string | null)[] = []
      for await (const one of client.read(history, { until: 'latest' })) values.push(one.value)
      return values
    }
    assert.deepEqual(await this.all.ask(read()), this.committed)
  }

  /** Writes records, and returns while the store has their object but the pointer does not. */
  async beginUpload(): Promise<void> {
    const { length } = this.logKeys
    this.bucket.latencyMsMax = 1500
    await this.write(5)
    await this.all.until('an upload is in progress', () => this.logKeys.length > length)
    assert.ok(this.all.partition(NAME)!.tier!.range.endOffset < this.committed.length)
  }

  /** Checks the records once they are only in the store, and the sweep has run. */
  async expectTiered(): Promise<void> {
    this.bucket.latencyMsMax = 2
    await this.write(5)
    await this.untilOnlyTiered()
    await this.all.cluster.sim.runFor(3000)
    await this.expectReadable()
  }

  offsetAt(timestamp: number): Promise<number> {
    const topics = [{ name: NAME, partitions: [{ partitionIndex: 0, timestamp }] }]
    return this.all.withClient(async (client) => {
      await client.metadata([NAME])
      const body = { replicaId: -1, isolationLevel: 0, topics }
      const response = await client.request(this.replica!.leaderId, listOffsets, body)
      return response.topics[0]!.partitions[0]!.offset
    })
  }

  findings(): string[] {
    if (this.replica === undefined) return []
    const node = this.all.node(this.replica.leaderId).running!
    finish(node.health.scan())
    return node.health.report().findings.map(({ kind, evidence }) => `${kind} ${evidence}`)
  }
}

describe('chaos-tests/sim/scenarios/tier', () => {
  for (const seed of SEEDS) {
    it(`keeps every committed record readable under faults, seed ${seed}`, () =>
      Tiered.play(`tier ${seed}`, async (tiered) => {
        const { all, bucket, client } = tiered
        const random = new SimRandom(seed)
        bucket.faultProbability = 0.1
        bucket.latencyMsMax = 100
        const producer = client.transactional('writer')
        for (let round = 0; round < 8; round++) {
          bucket.outage = round % 4 === 1 ? 'unavailable' : undefined
          await tiered.write(1 + random.below(20))
          const isAborted = random.chance(0.5)
          const ended = producer.transaction(async (transaction) => {
            await transaction.send(history, { value: `t${round}` })
            if (isAborted) throw new Error('abort')
          })
          await all.ask(isAborted ? assert.rejects(ended, /abort/) : ended)
          if (!isAborted) tiered.committed.push(`t${round}`)
          await all.cluster.sim.runFor(random.below(4000))
          if (round % 2 === 0) continue
          const id = all.partition(NAME)!.leader
          all.kill(id)
          await all.start(id)
          await all.until('the ISR is full', () => all.partition(NAME)?.isr.length === 3)
        }
        await tiered.untilOnlyTiered()
        await all.cluster.sim.runFor(5000)
        await tiered.expectReadable()
      }))
  }

  it('finds offsets, deletes records without the store, and then sweeps their objects', () =>
    Tiered.play('deletion', async (tiered) => {
      const { all, bucket } = tiered
      for (let round = 0; round < 2; round++) {
        await tiered.write(10)
        await tiered.untilOnlyTiered()
      }
      const found = []
      for (const time of [-2, -4, -5, -6, 0]) found.push(await tiered.offsetAt(time))
      assert.deepEqual(found, [0, 20, 19, 20, 0])
      assert.ok((await tiered.offsetAt(-3)) >= 10)
      bucket.outage = 'rejected'
      const topics = [{ name: NAME, partitions: [{ partitionIndex: 0, offset: 13 }] }]
      await all.withClient(async (client) => {
        await client.metadata([NAME])
        await client.request(tiered.replica!.leaderId, deleteRecords, { topics, timeoutMs: 5000 })
      })
      assert.equal(await tiered.offsetAt(-2), 13)
      await all.until('health reports the store', () => /^object-store/.test(tiered.findings()[0]!))
      bucket.outage = undefined
      tiered.committed.splice(0, 13)
      await all.until('one object is left', () => tiered.logKeys.length === 1)
      await tiered.expectReadable()
      await all.ask(tiered.client.admin.alterConfigs({ topic: NAME }, { 'retention.ms': '1000' }))
      await all.until('retention has emptied the tier', () => tiered.logKeys.length === 0)
      assert.equal(await tiered.offsetAt(-2), 20)
    }))

  it('serves a consumer in the rack of a follower that has deleted the records', () =>
    Tiered.play('racks', async (tiered) => {
      const { all } = tiered
      const near = clientOn(all.connect(), new SimRandom('near'), { rack: 'rack-2' })
      const follower = all.node(2).running!.partitions.find(NAME, 0)!
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      await tiered.expectReadable(near)
      // Each replica applies retention by itself, so the leader may keep records for longer.
      tiered.replica!.log.retention.followTier(() => 0)
      await tiered.write(5)
      await all.until('the follower is empty', () => follower.logStartOffset === 10)
      assert.equal(tiered.replica!.logStartOffset, 5)
      await tiered.expectReadable(near)
    }))

  it('keeps local records until a slow store has them', () =>
    Tiered.play('slow', async (tiered) => {
      const { all, bucket } = tiered
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      bucket.latencyMsMax = 600_000
      await tiered.write(5)
      await all.cluster.sim.runFor(20_000)
      assert.equal(all.partition(NAME)?.tier?.range.endOffset, 5)
      assert.equal(tiered.replica!.logStartOffset, 5, 'the only copy was deleted')
      bucket.latencyMsMax = 2
      await tiered.expectReadable()
    }))

  it('names a missing object until it is back', () =>
    Tiered.play('missing', async (tiered) => {
      await tiered.write(10)
      await tiered.untilOnlyTiered()
      const { objects } = tiered.bucket
      const key = tiered.logKeys[0]!
      const bytes = objects.get(key)!
      objects.delete(key)
      await tiered.all.until('health names it', () => tiered.findings().join().includes(key))
      objects.set(key, bytes)
      await tiered.expectReadable()
      assert.deepEqual(tiered.findings(), [])
    }))

  it('rebuilds a lost manifest, and leaves out an upload that was never accepted', () =>
    Tiered.play(
      'manifest',
      async (tiered) => {
        const { all, bucket } = tiered
        await tiered.write(5)
        await tiered.untilOnlyTiered()
        await tiered.beginUpload()
        const { leader } = all.partition(NAME)!
        all.kill(leader)
        await all.start(leader)
        await tiered.expectTiered()
        const range = () => all.partition(NAME)!.tier!.range
        for (const isCorrupt of [false, true]) {
          const before = range()
          const key = bucket.objects.keys().find((one) => one.includes(before.manifest))!
          if (isCorrupt) bucket.objects.set(key, Buffer.from('corrupt'))
          else bucket.objects.delete(key)
          await all.until('the manifest is replaced', () => range().manifest !== before.manifest)
          assert.deepEqual({ ...range(), manifest: before.manifest }, before)
          await tiered.expectTiered()
          assert.deepEqual(tiered.findings(), [])
        }
      },
      { 'remote.log.delete.delay.ms': '3600000' },
    ))

  it('uploads a missing object again while its records are local', () =>
    Tiered.play('repair', async (tiered) => {
      const { all, bucket } = tiered
      await tiered.alter({ 'local.retention.ms': '-2' })
      await tiered.write(10)
      await all.ask(tiered.client.admin.createBackup())
      const key = tiered.logKeys[0]!
      for (const lost of [key, key.replace(/log$/, 'meta')]) {
        const bytes = bucket.objects.get(lost)
        bucket.objects.delete(lost)
        await all.until('the object is back', () => bucket.objects.has(lost))
        assert.deepEqual(bucket.objects.get(lost), bytes)
      }
      await tiered.alter(TIERED)
      await tiered.expectTiered()
    }))

  it('applies a shorter retention to local records while the store is down', () =>
    Tiered.play('outage', async (tiered) => {
      const { all, bucket } = tiered
      await tiered.alter({ 'local.retention.ms': '-2', 'segment.ms': '500' })
      for (let round = 1; round <= 4; round++) {
        await tiered.write(10)
        await all.until('it is tiered', () => tiered.logKeys.length === round)
      }
      await all.cluster.sim.runFor(100)
      bucket.outage = 'unavailable'
      await tiered.alter({ 'retention.bytes': '1' })
      await all.until('the disk is freed', () => tiered.replica!.logStartOffset === 30)
    }))

  it('applies a raised rate limit to an upload that is waiting', () =>
    Tiered.play('rate', async (tiered) => {
      const { all, client } = tiered
      const limit = (rate: string) => {
        const configs = { 'remote.log.manager.copy.max.bytes.per.second': rate }
        return all.ask(client.admin.alterConfigs({ broker: all.partition(NAME)!.leader }, configs))
      }
      await limit('1')
      await tiered.write(100)
      await tiered.untilOnlyTiered()
      await tiered.write(5)
      await all.cluster.sim.runFor(3000)
      assert.equal(tiered.logKeys.length, 1)
      await limit('1000000')
      await tiered.untilOnlyTiered()
    }))

  it('keeps the tiered records after an unclean election of a replica that lacks them', () =>
    Tiered.play('unclean', async (tiered) => {
      const { all } = tiered
      const configs = { 'unclean.leader.election.enable': 'true' }
      await all.ask(tiered.client.admin.alterConfigs({ topic: NAME }, configs))
      await all.moved(NAME, [1, 2])
      await tiered.write(5)
      all.kill(2)
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      all.kill(1)
      await all.start(2)
      await all.until('node 2 leads', () => all.partition(NAME)?.leader === 2)
      await all.says(2, /replica.restarted_at_tier/)
      await tiered.write(5)
      await tiered.expectReadable()
    }))

  it('quarantines the records of an elected replica that differ from the tier', () =>
    Tiered.play('diverged', async (tiered) => {
      const { all, bucket } = tiered
      const configs = { 'unclean.leader.election.enable': 'true' }
      await all.ask(tiered.client.admin.alterConfigs({ topic: NAME }, configs))
      await all.moved(NAME, [1, 2])
      const takeOver = async (from: number, to: number) => {
        all.kill(from)
        await all.start(to)
        await all.until(`node ${to} leads`, () => all.partition(NAME)?.leader === to)
      }
      bucket.outage = 'unavailable'
      await tiered.write(5)
      all.kill(2)
      await all.write(NAME, 5)
      await takeOver(1, 2)
      bucket.outage = undefined
      await tiered.write(3)
      await tiered.untilOnlyTiered()
      await takeOver(2, 1)
      await all.says(1, /replica.records_quarantined.*"offset":5/)
      assert.ok(all.logs(1).includes(`${NAME}-0-stray`))
      await tiered.expectTiered()
    }))

  it('expires an object that was dated while all clocks were a year ahead', () =>
    Tiered.play('clocks', async (tiered) => {
      const { all } = tiered
      for (const aheadMs of [365 * 86_400_000, 0]) {
        for (const id of [1, 2, 3]) all.node(id).host.setClock(aheadMs)
        await all.runFor(2000)
        await tiered.write(5)
        if (aheadMs > 0) await all.runFor(3000)
      }
      await tiered.untilOnlyTiered()
      await tiered.expectReadable()
      await tiered.alter({ 'retention.ms': '5000' })
      await all.runFor(6000)
      await tiered.write(5)
      await all.runFor(3000)
      assert.equal(await tiered.offsetAt(-2), 10)
    }))

  it('applies retention.bytes to the tier, and counts a record that is also local once', () =>
    Tiered.play('size', async (tiered) => {
      const { all } = tiered
      const range = () => all.partition(NAME)!.tier?.range
      await tiered.alter({ 'local.retention.ms': '-2', 'segment.ms': '500' })
      for (let round = 1; round <= 4; round++) {
        await tiered.write(10)
        await all.until('the records are tiered', () => range()?.endOffset === 10 * round)
      }
      const { sizeBytes, oldest } = range()!
      await tiered.alter({ 'retention.bytes': String(sizeBytes - oldest.sizeBytes) })
      await all.cluster.sim.runFor(5000)
      assert.equal(await tiered.offsetAt(-2), 10)
      tiered.committed.splice(0, 10)
      await tiered.expectReadable()
    }))

  it('survives a reassignment during an upload, and copies only the local records', () =>
    Tiered.play('reassignment', async (tiered) => {
      const { all } = tiered
      await all.moved(NAME, [1])
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      await tiered.beginUpload()
      await all.moved(NAME, [2, 3])
      assert.ok(all.node(3).running!.partitions.find(NAME, 0)!.logStartOffset >= 5)
      await tiered.expectTiered()
    }))

  it('survives a move to another directory during an upload', () =>
    Tiered.play(
      'directories',
      async (tiered) => {
        const { all } = tiered
        await tiered.beginUpload()
        const directory = () => tiered.replica?.log.directory ?? ''
        const path = directory().startsWith('/more') ? '/data' : '/more'
        const dirs = [{ path, topics: [{ name: NAME, partitions: [0] }] }]
        await all.withClient(async (client) => {
          await client.metadata([NAME])
          await client.request(tiered.replica!.leaderId, alterReplicaLogDirs, { dirs })
        })
        await all.until('the log has moved', () => directory().startsWith(path))
        await tiered.expectTiered()
      },
      { 'log.dirs': '/data,/more' },
    ))

  it('finds the uploads that the metadata of a recovered cluster does not know', () =>
    Tiered.play('recover', async (tiered) => {
      const { all } = tiered
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      all.kill(1)
      await tiered.write(5)
      await tiered.untilOnlyTiered()
      all.wipe(2, 3)
      await all.recover(1, [2, 3])
      tiered.bucket.outage = 'unavailable'
      await all.start(1)
      await all.start(2, 3)
      // A record that is acknowledged now must not be truncated when the store is back.
      const sent = tiered.client.send(history, { value: 'after the recovery' })
      await all.until('health reports the store', () =>
        /reject clients/.test(`${tiered.findings()}`),
      )
      tiered.bucket.outage = undefined
      await all.ask(sent)
      tiered.committed.push('after the recovery')
      await all.until('the pointer is adopted', () => all.partition(NAME)!.tier!.recoveryId !== '')
      await tiered.expectTiered()
    }))
})
