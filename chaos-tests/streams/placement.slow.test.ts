/**
 * Generates releases that add and remove a `keyBy` and a lookup before the same state. Each must
 * start exactly if its records reach the partitions that have their state, and then be right.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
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
  /** The partitioner of the table that it looks up, or 'empty' for a table without rows. */
  readonly lookup?: Partitioner | 'empty' | undefined
}

function programOf(kind: keyof typeof KINDS, { hasKeyBy, lookup }: Release) {
  const program = app('meter', (t) => {
    let usage: Numbers = t.stream(numbers('usage'))
    if (hasKeyBy) usage = usage.keyBy('by-key', (_, key) => key, string)
    if (lookup !== undefined) {
      const rows = t.table(lookup, numbers(lookup))
      usage = usage.leftLookup(rows, (n, row) => (row || lookup === 'empty' ? n : -1))
    }
    KINDS[kind].build(usage)
  })
  return Object.assign(program, { accepted: ['state', 'state-left', 'state-right'] })
}

function write(site: Site, name: string, partitioner: Partitioner, values: number[]) {
  const records = KEYS.flatMap((key) => {
    const partition = PARTITIONERS[partitioner]!(Buffer.from(key), PARTITIONS)!
    return values.map((value) => ({ key, value, partition }))
  })
  return site.write(name, records)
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
      const results = await site.read('out', KEYS.length * expected.length)
      await site.stop(`host-${at}`)
      for (const key of KEYS) {
        const values = results.flatMap(([one, value]) => (one === key ? (value as number) : []))
        assert.deepEqual(values, expected, `${key} after release ${at}`)
      }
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
