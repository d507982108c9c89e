/**
 * Generates releases that add and remove a `keyBy` and a lookup before the same state. Each must
 * start exactly if its records reach the partitions that have their state, and then be right.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import { app, json, type Stream, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

type Partitioner = 'java' | 'librdkafka'
type Numbers = Stream<string, number>

const PARTITIONS = 3
const KEYS = Array.from({ length: 20 }, (_, at) => `user ${at}`)
const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const out = numbers('out')
const EVERY = { every: 'record' } as const

/** Each kind of state. Round `n` writes the values from 1 to `n` for each key. */
const KINDS = {
  count: {
    build: (usage: Numbers) => usage.count('state').updates(EVERY).to(out),
    results: (rounds: number) => upTo((rounds * (rounds + 1)) / 2),
  },
  window: {
    build: (usage: Numbers) => {
      const counts = usage.window(tumbling('3650d', { grace: '1h' })).count('state')
      counts.updates(EVERY).to(out, (_, { key }) => key)
    },
    results: (rounds: number) => upTo((rounds * (rounds + 1)) / 2),
  },
  distinct: {
    build: (usage: Numbers) => usage.distinct('state', { by: (n) => n }).to(out),
    results: (rounds: number) => upTo(rounds),
  },
  join: {
    build: (usage: Numbers) => {
      const [ones, others] = [usage.filter((n) => n === 1), usage.filter((n) => n === 2)]
      ones.join('state', others, { before: '1h', after: '1h', grace: '1h' }, () => 1).to(out)
    },
    results: (rounds: number) => Array(rounds * (rounds - 1)).fill(1),
  },
}
const upTo = (count: number) => Array.from({ length: count }, (_, at) => at + 1)

interface Release {
  readonly hasKeyBy: boolean
  readonly partitioner?: 'any'
  /** The partitioner of the table that it looks up, or 'empty' for a table without rows. */
  readonly lookup?: Partitioner | 'empty' | undefined
}

function programOf(kind: keyof typeof KINDS, { hasKeyBy, lookup, partitioner }: Release) {
  const program = app('meter', (t) => {
    let usage: Numbers = t.stream(numbers('usage'), partitioner && { partitioner })
    if (hasKeyBy) usage = usage.keyBy('by-key', (_, key) => key, string)
    if (lookup !== undefined) {
      const rows = t.table(lookup, numbers(lookup))
      usage = usage.leftLookup(rows, (n, row) => (row || lookup === 'empty' ? n : -1))
    }
    KINDS[kind].build(usage)
  })
  // The entry after the names covers the removal of a keyBy that a name has been used for.
  const accepted = ['state', 'state-left', 'state-right', 'state: keys of usage']
  return Object.assign(program, { accepted })
}

function write(site: Site, name: string, partitioner: Partitioner, values: number[]) {
  const records = KEYS.flatMap((key) => {
    const partition = PARTITIONERS[partitioner]!(Buffer.from(key), PARTITIONS)!
    return values.map((value) => ({ key, value, partition }))
  })
  return site.write(name, records)
}

/** Returns the counts that have been written for each key, which must be the same for all. */
async function countsOf(site: Site, count: number): Promise<number[]> {
  const byKey = Map.groupBy(await site.read('out', count * KEYS.length), ([key]) => key)
  const [first, ...others] = KEYS.map((key) => (byKey.get(key) ?? []).map(([, n]) => n as number))
  for (const other of others) assert.deepEqual(other, first)
  return first!
}

function play(kind: keyof typeof KINDS, producer: Partitioner, releases: readonly Release[]) {
  return Site.play('placement', async (site) => {
    for (const name of ['usage', 'out']) await site.create(name, PARTITIONS)
    for (const name of ['java', 'librdkafka', 'empty'] as const) {
      await site.create(name, PARTITIONS, { 'cleanup.policy': 'compact' })
      if (name !== 'empty') await write(site, name, name, [1])
    }
    await site.runFor(1000)
    let placement: Partitioner | undefined
    let running = releases[0]!
    for (const [at, release] of releases.entries()) {
      const { hasKeyBy, lookup } = release
      const table = lookup === 'empty' ? undefined : lookup
      const wanted = hasKeyBy ? (table ?? placement ?? 'java') : producer
      placement ??= wanted
      await write(site, 'usage', producer, upTo(at + 1))
      if (wanted === placement) running = release
      else {
        const start = site.start('rejected', () => programOf(kind, release))
        await assert.rejects(start, /keys of state.* would miss their state/)
        await site.stop('rejected')
      }
      await site.start(`host-${at}`, () => programOf(kind, running))
      const expected = KINDS[kind].results(at + 1)
      await site.runFor(3000)
      assert.deepEqual(await countsOf(site, expected.length), expected, `release ${at}`)
      await site.stop(`host-${at}`)
    }
  })
}

describe('the placement of state', () => {
  const [direct, rekeyed] = [{ hasKeyBy: false }, { hasKeyBy: true }]
  const lookingUp = (lookup: Release['lookup']) => ({ hasKeyBy: true, lookup })

  for (const kind of Object.keys(KINDS) as (keyof typeof KINDS)[]) {
    it(`is kept by a ${kind} when a lookup is removed, and rejects another table's`, () =>
      play(kind, 'java', [lookingUp('librdkafka'), rekeyed, lookingUp('java'), direct]))

    it(`is kept by a ${kind} that gains a keyBy and a lookup`, () =>
      play(kind, 'librdkafka', [direct, lookingUp('java'), lookingUp('empty'), rekeyed]))
  }

  it('is not written by two releases that feed it from different topics', () =>
    Site.play('handover', async (site) => {
      for (const name of ['usage', 'out']) await site.create(name, PARTITIONS)
      let count = 0
      await site.start('old-0', () => programOf('count', direct))
      for (const [at, release] of [rekeyed, direct].entries()) {
        await write(site, 'usage', 'java', [1])
        await site.runFor(2000)
        const start = (name: string) => site.launch(name, () => programOf('count', release))
        await assert.rejects(site.all.ask(start('early')), /cannot run beside the last one/)
        await site.stop('early')
        site.kill(`old-${at}`)
        await site.all.ask(Promise.all([start(`old-${at + 1}`), start('second')]))
        await write(site, 'usage', 'java', [1])
        count += 2
        assert.deepEqual(await countsOf(site, count), upTo(count))
        await site.stop('second')
      }
    }))

  const WITH_TOTAL = {
    state: (usage: Numbers) => void usage.count('total'),
    'a keyBy': (usage: Numbers) => usage.keyBy('spare', () => 'all', string).to(numbers('all')),
  }
  for (const [name, addTo] of Object.entries(WITH_TOTAL)) {
    for (const isRemoved of [false, true]) {
      it(`stays right if a canary ${isRemoved ? 'lacks' : 'adds'} ${name}`, () =>
        Site.play('canary', async (site) => {
          for (const one of ['usage', 'out', 'all']) await site.create(one, PARTITIONS)
          const releaseOf = (hasMore: boolean) => () => {
            const program = app('meter', (t) => {
              const usage: Numbers = t.stream(numbers('usage'))
              KINDS.count.build(usage)
              if (hasMore) addTo(usage)
            })
            return Object.assign(program, { accepted: ['total'] })
          }
          await write(site, 'usage', 'java', [1])
          await site.start('old', releaseOf(isRemoved))
          await site.runFor(2000)
          await assert.rejects(site.start('canary', releaseOf(!isRemoved)), /cannot run beside/)
          await site.stop('canary')
          await site.start('restarted', releaseOf(isRemoved))
          for (const one of ['old', 'restarted']) await site.stop(one)
          // Later rollouts are not affected by what the earlier release has left.
          for (const one of ['a', 'b']) await site.start(one, releaseOf(!isRemoved))
          await write(site, 'usage', 'java', [1])
          assert.deepEqual(await countsOf(site, 2), upTo(2))
        }))
    }
  }

  it("is not given up for the partitioner 'any' once a keyBy has placed it", () =>
    Site.play('any', async (site) => {
      for (const name of ['usage', 'out']) await site.create(name, PARTITIONS)
      await write(site, 'usage', 'librdkafka', [1])
      await site.start('a', () => programOf('count', rekeyed))
      await site.runFor(2000)
      await site.stop('a')
      const start = site.start('b', () => programOf('count', { ...direct, partitioner: 'any' }))
      await assert.rejects(start, /keep the keyBy/)
    }))

  it('rejects a table with a misplaced row before any process has joined the group', () =>
    Site.play('table', async (site) => {
      for (const name of ['usage', 'out', 'java']) await site.create(name, PARTITIONS)
      await write(site, 'usage', 'librdkafka', [1])
      await site.start('a', () => programOf('count', direct))
      await site.runFor(2000)
      await write(site, 'java', 'java', [1])
      const start = site.start('b', () => programOf('count', { ...direct, lookup: 'java' }))
      await assert.rejects(start, /a key of java .*global: true/)
    }))

  for (const hasKeyBy of [false, true]) {
    it(`does not depend on a topic that meets no state, keyBy ${hasKeyBy}`, () =>
      Site.play('stateless', async (site) => {
        for (const name of ['usage', 'out', 'other', 'audit']) await site.create(name, PARTITIONS)
        await write(site, 'other', 'librdkafka', [1])
        for (const count of [1, 2]) {
          await write(site, 'usage', 'java', [1])
          await site.start('a', () =>
            app('meter', (t) => {
              const other = count === 2 || !hasKeyBy ? t.stream(numbers('other')) : undefined
              let usage: Numbers = t.stream(numbers('usage'))
              if (hasKeyBy) usage = usage.keyBy('by-key', (_, key) => key, string)
              KINDS.count.build(usage)
              other?.merge(usage).to(numbers('audit'))
            }),
          )
          assert.deepEqual(await countsOf(site, count), upTo(count))
          await site.stop('a')
        }
      }))
  }

  it('is kept by the advice for producers that change their partitioner', () =>
    Site.play('advice', async (site) => {
      for (const name of ['usage', 'out']) await site.create(name, PARTITIONS)
      await write(site, 'usage', 'librdkafka', [1])
      const run = await site.start('a', () => programOf('count', direct))
      await write(site, 'usage', 'java', [1])
      await assert.rejects(site.all.ask(run.finished), /keyBy.*pass the option accept/)
      await site.start('b', () => programOf('count', rekeyed))
      assert.deepEqual(await countsOf(site, 2), upTo(2))
    }))

  for (const seed of seeds(shortOrLong(4, 60), 1)) {
    it(`is kept or stops the start in generated releases (seed ${seed})`, () => {
      const random = new SimRandom(`placement ${seed}`)
      const producer = random.pick(['java', 'librdkafka'] as const)
      const releases = Array.from({ length: 5 }, (): Release => {
        const hasKeyBy = random.below(3) > 0
        const tables = hasKeyBy ? (['java', 'librdkafka'] as const) : [producer]
        return { hasKeyBy, lookup: random.pick([undefined, 'empty', ...tables] as const) }
      })
      return play(random.pick(Object.keys(KINDS)) as keyof typeof KINDS, producer, releases)
    })
  }
})

describe('an input that gains partitions under traffic', () => {
  for (const [grace, processes] of [
    ['0s', 1],
    ['2s', 2],
  ] as const) {
    it(`has no late record with a grace of ${grace} in ${processes} processes`, () =>
      Site.play('growing', async (site) => {
        for (const name of ['usage', 'out']) await site.create(name, 2)
        const program = () =>
          app('meter', (t) => {
            const keyed = t.stream(numbers('usage')).keyBy('by-key', (_, key) => key, string)
            const counts = keyed.window(tumbling('5s', { grace })).count('counts')
            counts.updates(EVERY).to(out, (_, { key }) => key)
          })
        for (let at = 0; at < processes; at++) await site.start(`host-${at}`, program)
        const admin = adminOf(site.client, new SimRandom('admin'))
        const rounds = 80
        for (let round = 0; round < rounds; round++) {
          if (round === 11) await site.all.ask(admin.createPartitions('usage', 6))
          const { length } = (await site.all.ask(site.client.refresh('usage'))).partitions
          const records = KEYS.map((key, at) => ({ key, value: 1, partition: at % length }))
          await site.write('usage', records)
          await site.runFor(500)
        }
        assert.equal((await site.read('out', rounds * KEYS.length)).length, rounds * KEYS.length)
      }))
  }
})
