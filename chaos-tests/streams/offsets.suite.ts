/** Tests on a simulated cluster that state and offsets move together, or the application stops. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { createPartitions } from '../../base/wire/messages/37-create-partitions.ts'
import { checkCanRebuild, planResume } from '../../cli/commands/groups/streams-state.ts'
import { provenTopics } from '../../cli/commands/groups/streams-topics.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import { deleteOffsets } from '../../libraries/client/admin/groups.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { committedTopics } from '../../libraries/client/admin/stream-rebuild.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import {
  type App,
  app,
  type HandlerState,
  json,
  string,
  type Table,
  topic,
} from '../../libraries/streams/app.ts'
import type { Run } from '../../libraries/streams/run/run.ts'
import { Site } from './backlog/site.ts'

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const [usage, out] = [numbers('usage'), numbers('out')]
const KEYS = [...'abcdefgh']
const GROUP = { name: 'meter', isShare: false }

const meter = (
  isRekeyed = false,
  name = 'meter',
  options: { partitioner?: 'any' | 'kafkajs-legacy' } = {},
) =>
  app(name, (t) => {
    const read = t.stream(usage, options)
    const keyed = isRekeyed ? read.keyBy('by-key', (_, key) => key, string) : read
    return { sums: keyed.reduce('sums', (a, b) => a + b) }
  })

/** The program with `keyBy`, on the state of the one without it. */
const rekeyed = () => Object.assign(meter(true), { accepted: ['sums'] })

class Stage {
  readonly site: Site
  readonly admin
  readonly requests
  /** The number of records that have been written for each key. */
  total = 0
  /** Returns the partition of a key, unless the producer chooses it. */
  partitionOf: ((key: string, count: number) => number) | undefined
  lastRun: Run | undefined
  #starts = 0

  constructor(site: Site) {
    this.site = site
    this.admin = adminOf(site.client, new SimRandom('admin'))
    this.requests = remoteRequests(site.client)
  }

  ask<T>(promise: Promise<T>): Promise<T> {
    return this.site.all.ask(promise)
  }

  async write(rounds: number): Promise<void> {
    const { length } = (await this.ask(this.site.client.refresh('usage'))).partitions
    const round = KEYS.map((key) => {
      return {
        key,
        value: 1,
        ...(this.partitionOf && { partition: this.partitionOf(key, length) }),
      }
    })
    await this.site.write('usage', Array.from({ length: rounds }, () => round).flat())
    this.total += rounds
  }

  /** Runs a program on a new machine, compares its sums, and stops it. */
  async expect(
    program: App<{ sums: Table<string, number> | HandlerState<string, number> }>,
    total = this.total,
    runMs = 2000,
  ): Promise<void> {
    const name = `host-${this.#starts++}`
    const run = await this.site.start(name, () => program)
    this.lastRun = run
    await this.site.runFor(runMs)
    const { sums } = run.queries.storesOf(program.made)
    for (const key of KEYS) assert.equal(await sums.get(key), total)
    await this.site.stop(name)
  }

  async expectStop(program: App, message: RegExp): Promise<void> {
    assert.match(await this.stopOf(program), message)
  }

  /** Runs a program until it fails, and returns the error. */
  async stopOf(program: App): Promise<string> {
    const name = `host-${this.#starts++}`
    const running = this.site.launch(name, () => program).then((run) => run.finished)
    let message = 'the program has not stopped'
    running.catch((error: unknown) => {
      message = String(error)
    })
    await this.site.runFor(10_000)
    await this.ask(this.site.running.get(name)!.end())
    this.site.running.delete(name)
    return message
  }

  /** Commits an offset without metadata or checks, as Kafka's tools do. */
  setOffset(partition: number, next: number, metadata = '', name = 'usage'): Promise<void> {
    const step = { topic: name, partition, next, metadata, current: null, start: 0, end: next }
    return this.ask(applyWholeReset(this.requests, GROUP, [step]))
  }

  async resume(): Promise<void> {
    const steps = await this.ask(planResume(this.site.client, 'meter'))
    await this.ask(applyWholeReset(this.requests, GROUP, steps))
  }

  async expire(offset: number, partition = 0): Promise<void> {
    const topics = [{ name: 'usage', partitions: [{ partitionIndex: partition, offset }] }]
    await this.ask(this.site.client.request(1, deleteRecords, { topics, timeoutMs: 5000 }))
  }

  async checkReset(): Promise<void> {
    const own = await this.ask(provenTopics(this.site.client, 'meter', []))
    await this.ask(checkCanRebuild(this.site.client, 'meter', own))
  }

  /** Adds partitions without checks, as Kafka's tools do. */
  async grow(count: number): Promise<void> {
    const topics = [{ name: 'usage', count, assignments: null }]
    const body = { topics, timeoutMs: 5000, validateOnly: false }
    await this.ask(this.site.client.request(1, createPartitions, body))
    await this.site.runFor(1000)
  }

  /** Leaves the topology as a release does that writes no checkpoints. */
  async markCheckpointsRemoved(): Promise<void> {
    const { topology: stored } = this.lastRun!.topology
    const topology = { ...stored, __offsets: { ...stored['__offsets'], isRemoved: true } }
    await this.site.write('meter-__topology-changelog', [{ key: 'topology', value: topology }])
  }

  async forgetCheckpoints(): Promise<void> {
    await this.ask(this.admin.deleteTopics(['meter-__offsets-changelog']))
    await this.markCheckpointsRemoved()
  }

  async recreate(name: string): Promise<void> {
    await this.ask(this.admin.deleteTopics([name]))
    await this.site.create(name, 1, name === 'usage' ? {} : { 'cleanup.policy': 'compact' })
  }
}

function play(seed: string, partitions: number, scenario: (stage: Stage) => Promise<void>) {
  return Site.play(seed, async (site) => {
    for (const name of ['usage', 'out']) await site.create(name, partitions)
    await scenario(new Stage(site))
  })
}

describe('the state and the offsets of a stream application', () => {
  for (const seed of seeds(shortOrLong(4, 24), 1)) {
    it(`stay together through deletions, rewinds and crashes (seed ${seed})`, () =>
      play(`offsets ${seed}`, 2, async (stage) => {
        const { site, admin } = stage
        const random = site.all.cluster.sim.random.split('incidents')
        const program = meter(seed % 2 === 0)
        const isExact = seed % 4 < 2
        if (!isExact) site.guarantee = 'at-least-once'
        const incidents = [
          () => stage.ask(admin.deleteGroups(['meter'])),
          () => stage.ask(deleteOffsets(stage.requests, 'meter', 'usage', 2)),
          () => stage.setOffset(random.below(2), random.below(2)),
        ]
        for (const [at, incident] of incidents.entries()) {
          await stage.write(random.between(3, 20))
          if (isExact) {
            await site.start(`killed-${at}`, () => program)
            await site.runFor(random.between(90, 130))
            site.kill(`killed-${at}`)
          }
          // A transaction that has only repartitioned records stays open until its timeout.
          await stage.expect(program, stage.total, isExact ? 10_000 : 2000)
          await incident()
          await stage.write(1)
          await stage.expectStop(program, /would count records twice.*streams resume meter/)
          await stage.resume()
        }
        await stage.expect(program)
      }))
  }

  it('are compared when a restore of the input returns an earlier commit', () =>
    play('earlier', 1, async (stage) => {
      await stage.write(5)
      await stage.expect(meter())
      await stage.setOffset(0, 16, 'meter-0123 5 5')
      await stage.expectStop(meter(), /up to offset 40, but its group is at offset 16/)
    }))

  for (const guarantee of ['exactly-once', 'at-least-once'] as const) {
    it(`are compared after a release that wrote no checkpoints, with ${guarantee}`, () =>
      play('none', 1, async (stage) => {
        const { site, admin } = stage
        site.guarantee = guarantee
        await stage.write(5)
        await stage.expect(meter(true))
        await stage.forgetCheckpoints()
        await stage.expect(meter(true))
        await stage.forgetCheckpoints()
        await stage.setOffset(0, 8)
        await stage.expectStop(meter(true), /has state in meter-sums-changelog/)
        await stage.ask(deleteOffsets(stage.requests, 'meter', 'usage', 1))
        await stage.expectStop(meter(true), /has state in meter-sums-changelog/)
        await stage.ask(admin.resetOffsets('meter', { topic: 'usage', to: 'latest' }))
        await stage.write(1)
        await stage.expect(meter(true))
      }))
  }

  it('are not rewound by the admin client, unless there is no state', () =>
    play('rewind', 1, async (stage) => {
      const { site, admin } = stage
      await stage.write(5)
      await stage.expect(meter())
      const rewind = (name: string) => stage.ask(admin.resetOffsets(name, { to: 'earliest' }))
      await assert.rejects(rewind('meter'), /meter is a stream application/)
      const copy = () => app('copy', (t) => t.stream(usage, { startAt: 'latest' }).to(out))
      await stage.expect(meter(false, 'copy-2'))
      await site.start('a', copy)
      await site.runFor(1000)
      await site.stop('a')
      await rewind('copy')
      await site.start('a', copy)
      assert.equal((await site.read('out', 40)).length, 40)
    }))

  it('stop at unread records that retention has deleted, until the offsets move', () =>
    play('gap', 1, async (stage) => {
      await stage.write(2)
      await stage.expect(meter())
      await stage.checkReset()
      // Retention of records that have been read is no gap.
      await stage.expire(16)
      await stage.write(1)
      await stage.expect(meter())
      await assert.rejects(stage.checkReset(), /usage-0 before offset 16 were deleted/)
      await stage.write(10)
      await stage.expire(88)
      for (const _ of [1, 2]) await stage.expectStop(meter(), /offsets 24 to 87 of usage-0/)
      const where = { topic: 'usage', partitions: [0] }
      await stage.ask(stage.admin.resetOffsets('meter', { ...where, to: 'earliest' }))
      await stage.expect(meter(), 5)
    }))

  for (const isRekeyed of [false, true]) {
    it(`continue after one command if several partitions have gaps (keyBy: ${isRekeyed})`, () =>
      play('gaps', 4, async (stage) => {
        stage.partitionOf = isRekeyed ? (key) => KEYS.indexOf(key) % 4 : undefined
        await stage.write(1)
        await stage.expect(meter(isRekeyed))
        await stage.write(3)
        for (const partition of [0, 1, 2, 3]) await stage.expire(-1, partition)
        await stage.write(1)
        await stage.expectStop(meter(isRekeyed), /run: npx odradek group reset meter --shift 0$/)
        const metadata = async () =>
          (await stage.ask(committedTopics(stage.requests, 'meter')))
            .filter(({ name }) => name !== 'usage')
            .flatMap(({ partitions }) => partitions.map((one) => one.metadata))
        const before = await metadata()
        await stage.ask(stage.admin.resetOffsets('meter', { to: { shift: 0 } }))
        // It says which records of a repartition topic have been processed past the offset.
        assert.deepEqual(await metadata(), before)
        await stage.expect(meter(isRekeyed), 2)
      }))
  }

  it('see no gap in transaction markers, or in a purged repartition topic', () =>
    play('markers', 1, async (stage) => {
      const { site, admin } = stage
      await site.start('feeder', () => app('feeder', (t) => t.stream(out).to(usage)))
      await site.start('a', () => meter(true))
      for (const _ of [1, 2]) {
        await site.write(
          'out',
          KEYS.map((key) => ({ key, value: 1 })),
        )
        await site.runFor(31_000)
      }
      for (const name of ['a', 'feeder']) await site.stop(name)
      const ends = new Fetcher(site.client, { startAt: 'latest' })
      assert.ok((await stage.ask(ends.offset('meter-by-key-repartition', 0, 'earliest'))) > 0)
      await stage.expire(await stage.ask(ends.offset('usage', 0, 'latest')))
      await stage.ask(admin.deleteGroups(['meter']))
      await stage.resume()
      await stage.write(1)
      await stage.expect(meter(true), 3)
    }))

  it('stop at an offset past the end of the log, until it moves to that end', () =>
    play('truncated', 1, async (stage) => {
      await stage.write(2)
      await stage.expect(meter())
      await stage.setOffset(0, 100)
      await stage.expectStop(meter(), /usage-0 ends before offset 100/)
      await stage.ask(stage.admin.resetOffsets('meter', { to: 'latest' }))
      await stage.write(1)
      await stage.expect(meter())
    }))

  for (const isRunning of [false, true]) {
    const when = isRunning ? 'while it runs' : 'while it is stopped'
    const recreate = async (stage: Stage, name: string, message: RegExp) => {
      await stage.write(2)
      await stage.expect(meter())
      const run = isRunning ? await stage.site.start('a', () => meter()) : undefined
      await stage.recreate(name)
      await stage.ask(stage.site.client.refresh('usage'))
      await stage.write(3)
      if (run !== undefined) await assert.rejects(stage.ask(run.finished), message)
      await stage.expectStop(meter(), message)
    }

    it(`need a decision about an input that is recreated ${when}`, () =>
      play('recreated', 1, async (stage) => {
        await recreate(stage, 'usage', /topic usage was recreated or restored/)
        await stage.ask(deleteOffsets(stage.requests, 'meter', 'usage', 1))
        await stage.ask(stage.admin.resetOffsets('meter', { topic: 'usage', to: 'earliest' }))
        for (const _ of [1, 2]) await stage.expect(meter())
        await assert.rejects(stage.checkReset(), /records that usage no longer has/)
      }))

    it(`do not continue with a changelog that is replaced ${when}`, () =>
      play('changelog', 1, async (stage) => {
        await recreate(stage, 'meter-sums-changelog', /meter-sums-changelog was deleted or/)
        await stage.expect(meter(false, 'meter-2'))
      }))
  }

  for (const isDeclared of [true, false]) {
    it(`are not reset if the program writes its input with ${isDeclared ? 'to' : 'send'}`, () =>
      play('loop', 1, async (stage) => {
        const looping = app('meter', (t) => {
          const read = t.stream(usage, { strict: false })
          read.count('counts')
          if (isDeclared)
            read
              .filter((n) => n === 1)
              .map(() => 2)
              .to(usage)
          else read.each('again', {}, (n, { key, send }) => void (n === 1 && send(usage, key, 2)))
        })
        await stage.write(1)
        await stage.site.start('a', () => looping)
        assert.equal((await stage.site.read('usage', 16)).length, 16)
        await stage.site.stop('a')
        await assert.rejects(stage.checkReset(), /writes and reads usage/)
      }))
  }

  it('do not skip the records of a repartition topic', () =>
    play('skip', 1, async (stage) => {
      const { site, admin } = stage
      await stage.write(5)
      await site.start('a', () => meter(true), 1000)
      await site.runFor(500)
      await site.stop('a')
      const toEnd = () => stage.ask(admin.resetOffsets('meter', { to: 'latest' }))
      await assert.rejects(toEnd(), /meter-by-key-repartition is an internal topic/)
      await stage.setOffset(0, 40, '', 'meter-by-key-repartition')
      await stage.expectStop(meter(true), /would lose records/)
      await stage.resume()
      await stage.expect(meter(true))
      const configs = await stage.ask(admin.describeConfigs({ topic: 'meter-__offsets-changelog' }))
      assert.equal(configs['segment.bytes']!.value, String(4 * 1024 * 1024))
    }))

  it('do not skip the deleted changes of a table without saying so', () =>
    play('table gap', 1, async (stage) => {
      const copy = app('meter', (t) => ({ sums: t.table('rows', usage) }))
      const move = (to: 'earliest' | 'latest') =>
        stage.ask(stage.admin.resetOffsets('meter', { topic: 'usage', to }))
      await stage.write(1)
      await stage.expect(copy)
      await stage.write(2)
      await stage.expire(16)
      await move('latest')
      await stage.expectStop(copy, /offsets 8 to 15 of usage-0 were deleted.*--to beginning/)
      await move('earliest')
      await stage.expect(copy, 1)
    }))

  it('can be moved back from a skip, but not past the checkpoint', () =>
    play('undo', 1, async (stage) => {
      const move = (to: 'latest' | number) => stage.ask(stage.admin.resetOffsets('meter', { to }))
      for (const undo of [() => move(8 * (stage.total - 9)), () => stage.resume()]) {
        await stage.write(1)
        await stage.expect(meter())
        const offset = 8 * stage.total
        await stage.write(9)
        await move('latest')
        await assert.rejects(move(offset - 1), new RegExp(`up to offset ${offset},`))
        await undo()
        await stage.expect(meter())
      }
    }))

  for (const guarantee of ['exactly-once', 'at-least-once'] as const) {
    it(`continue after a release whose offsets have no times, with ${guarantee}`, () =>
      play('rollback', 1, async (stage) => {
        const between = 'meter-by-key-repartition'
        stage.site.guarantee = guarantee
        await stage.write(2)
        await stage.expect(meter(true))
        const offsets = await stage.ask(stage.admin.listGroupOffsets('meter'))
        const { offset } = offsets.find(({ topic }) => topic === between)!
        await stage.site.write(between, [{ key: 'other', value: 1 }])
        const id = guarantee === 'exactly-once' ? 'meter-0123456789abcdef' : ''
        await stage.setOffset(0, offset + 1, id, between)
        await stage.write(1)
        await stage.expect(meter(true))
      }))
  }

  for (const isRekeyed of [false, true]) {
    it(`are compared in each partition if there are no checkpoints, keyBy ${isRekeyed}`, () =>
      play('one rewound', 2, async (stage) => {
        await stage.write(5)
        await stage.expect(meter(isRekeyed))
        await stage.forgetCheckpoints()
        await stage.setOffset(0, 0)
        await stage.expectStop(meter(isRekeyed), /has state in meter-sums-changelog/)
      }))
  }

  it('stop at deleted records of a partition that was added while the program was stopped', () =>
    play('added gap', 1, async (stage) => {
      await stage.write(1)
      await stage.expect(meter(true))
      await stage.ask(stage.admin.createPartitions('usage', 2))
      await stage.site.runFor(1000)
      stage.partitionOf = () => 1
      await stage.write(10)
      await stage.expire(64, 1)
      await stage.expectStop(meter(true), /offsets 0 to 63 of usage-1 were deleted.*--shift/)
      await stage.ask(stage.admin.resetOffsets('meter', { to: { shift: 0 } }))
      await stage.expect(meter(true), 3)
    }))
})

describe('the advice for an application that cannot continue', () => {
  const REBUILD = /under a new name, or run: npx odradek streams reset meter/
  const messageOf = (failing: Promise<unknown>) => failing.then(() => 'passed', String)

  /** Causes every error that could advise a rebuild, and returns the messages. */
  async function messagesOf(stage: Stage): Promise<string[]> {
    const rewind = stage.admin.resetOffsets('meter', { to: 'earliest' })
    const messages = [await messageOf(stage.ask(rewind))]
    const added = app('meter', (t) => t.stream(usage).count('added'))
    messages.push(await stage.stopOf(added))
    await stage.ask(stage.admin.deleteTopics(['meter-sums-changelog']))
    messages.push(await stage.stopOf(meter()))
    await stage.ask(stage.admin.deleteGroups(['meter']))
    return [...messages, await stage.stopOf(meter())]
  }

  it('is to rebuild the state if the input is complete', () =>
    play('complete', 1, async (stage) => {
      await stage.write(5)
      await stage.expect(meter())
      for (const message of await messagesOf(stage)) assert.match(message, REBUILD)
      await stage.checkReset()
      await stage.expect(meter(false, 'meter-2'))
    }))

  it('names the deleted records otherwise, and never discards the state', () =>
    play('incomplete', 1, async (stage) => {
      await stage.write(5)
      await stage.expect(meter())
      await stage.expire(13)
      for (const message of [await messageOf(stage.checkReset()), ...(await messagesOf(stage))]) {
        assert.match(message, /usage-0 before offset 13 were deleted/)
        assert.doesNotMatch(message, /under a new name|streams (reset|delete)/)
      }
    }))

  it('considers an input that is no longer read', () =>
    play('inputs', 1, async (stage) => {
      const reading = (...topics: (typeof usage)[]) =>
        app('meter', (t) => {
          const merged = topics.map((one) => t.stream(one)).reduce((a, b) => a.merge(b))
          return { sums: merged.reduce('sums', (a, b) => a + b) }
        })
      await stage.write(5)
      await stage.expect(reading(usage, out))
      await stage.expect(reading(out))
      await assert.rejects(stage.checkReset(), /records that usage no longer has, or that the/)
    }))

  it('considers an input that reaches the state through a topic of the program', () =>
    play('through', 1, async (stage) => {
      const relayed = app('meter', (t) => {
        t.stream(usage).to(out)
        return { sums: t.stream(out).reduce('sums', (a, b) => a + b) }
      })
      await stage.write(5)
      await stage.expect(relayed)
      await assert.rejects(stage.checkReset(), /writes and reads out/)
      await stage.expire(7)
      await assert.rejects(stage.checkReset(), /usage-0 before offset 7 were deleted/)
    }))

  for (const global of [false, true]) {
    it(`considers the earlier rows that a stream has looked up, global ${global}`, () =>
      play('lookup', 1, async (stage) => {
        await stage.site.create('prices', 1, { 'cleanup.policy': 'compact' })
        const prices = KEYS.map((key) => ({ key, value: 1 }))
        await stage.site.write('prices', prices)
        await stage.site.runFor(1000)
        await stage.write(5)
        const billing = app('meter', (t) => {
          const rows = numbers('prices')
          const table = global ? t.table('rows', rows, { global }) : t.table('rows', rows)
          const billed = t.stream(usage).lookup(table as never, (n, price) => n * Number(price))
          const keyed = billed.keyBy('by-key', (_, key) => key, string, json<number>())
          return { sums: keyed.reduce('sums', (a, b) => a + b) }
        })
        await stage.expect(billing)
        await assert.rejects(stage.checkReset(), /earlier rows of prices, which is compacted/)
        await stage.expect(meter(true))
        await assert.rejects(stage.checkReset(), /earlier rows of prices, which is compacted/)
      }))
  }

  const FROM_ROWS = {
    updates: (rows: Table<string, number>) => rows.updates().count('n'),
    'updates of a derived table': (rows: Table<string, number>) => {
      const sums = rows.groupBy('all', () => 'all', string).count('rows-count')
      const updates = sums.updates().keyBy('by-key', (_, key) => key, string)
      return updates.count('n')
    },
    rows: (rows: Table<string, number>) => rows.groupBy('all', () => 'all', string).count('n'),
  }
  for (const [name, count] of Object.entries(FROM_ROWS)) {
    it(`considers whether state from the ${name} of a compacted topic needs earlier rows`, () =>
      play('updates', 1, async (stage) => {
        await stage.site.create('prices', 1, { 'cleanup.policy': 'compact' })
        await stage.site.write('prices', [{ key: 'tea', value: 1 }])
        await stage.site.start('a', () => {
          return app('meter', (t) => void count(t.table('rows', numbers('prices'))))
        })
        await stage.site.runFor(2000)
        await stage.site.stop('a')
        if (name === 'rows') await stage.checkReset()
        else await assert.rejects(stage.checkReset(), /earlier rows of prices, which is compacted/)
      }))
  }

  it('considers an input whose offsets were deleted', () =>
    play('partial', 1, async (stage) => {
      const merged = app('meter', (t) => {
        const both = t.stream(usage).merge(t.stream(out))
        return { sums: both.reduce('sums', (a, b) => a + b) }
      })
      await stage.write(5)
      await stage.expect(merged)
      await stage.expire(7)
      await stage.ask(deleteOffsets(stage.requests, 'meter', 'usage', 1))
      await assert.rejects(stage.checkReset(), /usage-0 before offset 7 were deleted/)
      await stage.forgetCheckpoints()
      await stage.expectStop(merged, /has state in meter-sums-changelog/)
    }))

  it('is not to reset state whose release did not note the topics that it writes', () =>
    play('unknown', 1, async (stage) => {
      await stage.write(5)
      await stage.expect(meter())
      await stage.forgetCheckpoints()
      await stage.setOffset(0, 40, 'meter-0123456789abcdef 5 5')
      await assert.rejects(stage.checkReset(), /whether it writes usage/)
      await assert.rejects(stage.ask(stage.admin.createPartitions('usage', 3)), /meter .*keyBy/)
      await stage.expect(meter())
      await stage.checkReset()
    }))

  it('is a new topic for a table that needs more partitions, if the input is complete', () =>
    play('table', 1, async (stage) => {
      const { site, admin } = stage
      await site.create('rows', 1, { 'cleanup.policy': 'compact' })
      await stage.write(5)
      const program = app('meter', (t) => {
        t.table('rows', numbers('rows'))
        return { sums: t.stream(usage).reduce('sums', (a, b) => a + b) }
      })
      await stage.expect(program)
      const grow = () => messageOf(stage.ask(admin.createPartitions('rows', 3)))
      assert.match(await grow(), /to a new topic/)
      assert.doesNotMatch(await grow(), /keyBy/)
      await stage.expire(13)
      assert.match(await grow(), /usage-0 before offset 13 were deleted/)
      assert.doesNotMatch(await grow(), /to a new topic/)
    }))
})

describe('an input that gains partitions', () => {
  for (const partitioner of ['java', 'librdkafka', 'kafkajs-legacy'] as const) {
    for (const isForced of [false, true]) {
      const when = isForced ? 'after' : 'before'
      it(`keeps state placed by ${partitioner} if keyBy is added ${when} that`, () =>
        play('grow', 3, async (stage) => {
          const { admin } = stage
          stage.partitionOf = (key, count) => PARTITIONERS[partitioner]!(Buffer.from(key), count)!
          const first = meter(
            false,
            'meter',
            partitioner === 'kafkajs-legacy' ? { partitioner } : {},
          )
          await stage.write(5)
          await stage.expect(first)
          for (const partition of [0, 1, 2]) await stage.expire(-1, partition)
          await assert.rejects(stage.ask(admin.createPartitions('usage', 5)), /meter .*keyBy/)
          await stage.ask(admin.createPartitions('out', 5))
          if (isForced) await stage.grow(5)
          await stage.write(1)
          if (isForced) await stage.expectStop(first, /usage has 5 partitions.*keyBy/)
          await stage.expectStop(meter(true), /accept: \['sums'\]/)
          await stage.expect(rekeyed())
          await stage.ask(admin.createPartitions('usage', 7))
          await stage.site.runFor(1000)
          await stage.write(5)
          await stage.expect(meter(true))
        }))
    }
  }

  it('cannot keep state that no partitioner has placed', () =>
    play('any', 3, async (stage) => {
      stage.partitionOf = () => 1
      await stage.write(5)
      await stage.expect(meter(false, 'meter', { partitioner: 'any' }))
      await stage.expectStop(rekeyed(), /sums .* no known partitioner/)
    }))

  it('cannot keep state of which one key is pinned, and is not advised to', () =>
    play('pinned', 3, async (stage) => {
      const { site, admin } = stage
      const pinning = meter(false, 'meter', { partitioner: 'any' })
      await stage.write(1)
      const many = Array.from({ length: 200 }, (_, at) => ({ key: `key-${at}`, value: 1 }))
      await site.write('usage', many)
      await stage.expect(pinning)
      const partition = (PARTITIONERS['java']!(Buffer.from('tenant'), 3)! + 1) % 3
      await site.write('usage', [{ key: 'tenant', value: 1, partition }])
      await stage.expect(pinning)
      await stage.expectStop(rekeyed(), /sums .* no known partitioner/)
      const advice = await stage.ask(admin.createPartitions('usage', 5)).then(() => '', String)
      assert.match(advice, /partitioner 'any'.*streams reset meter/)
      assert.doesNotMatch(advice, /accept/)
      await stage.expect(pinning)
      await stage.grow(5)
      await stage.write(1)
      await stage.expectStop(pinning, /partitioner 'any'.*keyBy.*under a new name/)
      await stage.expect(meter(true, 'meter-2'))
    }))

  it('keeps the state of a handler of several topics', () =>
    play('handler', 3, async (stage) => {
      const { site, admin } = stage
      const state = json<number>()
      const before = app('meter', (t) => {
        const handler = t.each('sums', { usage, out }, { state }, ({ value }, { state }) => {
          state.set((state.get() ?? 0) + value)
        })
        return { sums: handler.state }
      })
      const after = app('meter', (t) => {
        const [first, second] = [usage, out].map((one) => {
          return t.stream(one).keyBy(`by-${one.name}`, (_, key) => key, string)
        })
        const handler = first!.merge(second!).each('sums', { state }, (value, { state }) => {
          state.set((state.get() ?? 0) + value)
        })
        return { sums: handler.state }
      })
      const write = async () => {
        await stage.write(1)
        const round = KEYS.map((key) => ({ key, value: 1 }))
        await site.write('out', round)
      }
      await write()
      await stage.expect(before, 2)
      await assert.rejects(stage.ask(admin.createPartitions('usage', 5)), /t\.each.*merge/)
      await write()
      await stage.expect(Object.assign(after, { accepted: ['sums'] }), 4)
      await stage.ask(admin.createPartitions('usage', 5))
      await site.runFor(1000)
      await write()
      await stage.expect(after, 6)
    }))

  it('keeps state whose stored form has the mark of an inherited partitioner', () =>
    play('form', 3, async (stage) => {
      stage.partitionOf = (key, count) => PARTITIONERS['librdkafka']!(Buffer.from(key), count)!
      await stage.write(1)
      await stage.expect(meter())
      await stage.expect(rekeyed())
      const { topology: stored } = stage.lastRun!.topology
      const mark = ' with an inherited partitioner, which needs a newer version of odradek,'
      const value = { ...stored, sums: { ...stored['sums'], form: stored['sums']!.form + mark } }
      await stage.site.write('meter-__topology-changelog', [{ key: 'topology', value }])
      await stage.write(1)
      await stage.expect(meter(true))
    }))

  it('is read to its end after a release that wrote no checkpoints', () =>
    play('added', 1, async (stage) => {
      await stage.write(2)
      await stage.expect(meter(true))
      await stage.forgetCheckpoints()
      await stage.ask(stage.admin.createPartitions('usage', 3))
      await stage.site.runFor(1000)
      await stage.write(1)
      await stage.expect(meter(true))
    }))
})
