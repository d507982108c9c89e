/** Tests on a simulated cluster that an application's dead letters are listed and replayed. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import { DeadLetters } from '../../libraries/client/admin/dead-letters.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

type Builder = Parameters<Parameters<typeof app>[1]>[0]
type Check = (value: number) => number

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const [input, out] = [numbers('in'), numbers('out')]
const OPTIONS = { group: 'shop', deadLetter: 'dead' }
const KEYS = [...'abcd']
const DAY_MS = 86_400_000

const keyed = (t: Builder) =>
  t.stream(input, { deadLetter: 'dead' }).keyBy('by-key', (_, key) => key, string)
const summing = (check: Check) => ({
  init: () => 0,
  add: (sum: number, value: number) => sum + check(value),
})

/** Each program writes the sum of each key, and calls `check` once for a record. */
const SUMS: Record<string, (t: Builder, check: Check) => void> = {
  'an aggregate': (t, check) => keyed(t).aggregate('sums', summing(check)).updates().to(out),
  'a second keyBy': (t, check) =>
    keyed(t)
      .keyBy('again', (_, key) => key, string)
      .aggregate('sums', summing(check))
      .updates()
      .to(out),
  'a window': (t, check) =>
    keyed(t)
      .window(tumbling(DAY_MS, { grace: 9 * DAY_MS }))
      .aggregate('sums', summing(check))
      .updates()
      .keyBy('plain', (_, { key }) => key, string)
      .to(out),
  mapAsync: (t, check) =>
    keyed(t)
      .mapAsync('call', async (value) => check(value), { attempts: 1 })
      .aggregate('sums', summing(Number))
      .updates()
      .to(out),
  each: (t, check) =>
    keyed(t).each(
      'sums',
      { state: json<number>(), attempts: 1, deadLetter: 'dead' },
      (value, c) => {
        const sum = (c.state.get() ?? 0) + check(value)
        c.state.set(sum)
        c.send(out, c.key, sum)
      },
    ),
}

/** In these programs, what fails is not a record that the application could process again. */
const COMPUTED: Record<string, (t: Builder, check: Check) => void> = {
  'a result of mapAsync': (t, check) =>
    keyed(t)
      .mapAsync('call', async (value) => value)
      .map(check)
      .to(out),
  'a call after an aggregate': (t, check) =>
    keyed(t)
      .aggregate('sums', summing(Number))
      .updates()
      .mapAsync('call', async (sum) => check(sum!), { attempts: 1 }),
  'one of two branches': (t, check) => {
    const stream = keyed(t)
    stream.aggregate('sums', summing(Number))
    stream.mapAsync('call', async (value) => check(value), { attempts: 1 })
  },
  'a change of a group': (t, check) =>
    t
      .table('rows', input, { deadLetter: 'dead' })
      .groupBy('by-key', (_, key) => key, string)
      .aggregate('sums', { ...summing(check), subtract: (sum, value) => sum - value }),
}

type Input = ReturnType<typeof unkeyed>
const unkeyed = (t: Builder) => t.stream(input, { deadLetter: 'dead' })
const calling = (stream: Input, check: Check) =>
  stream.mapAsync('call', async (value) => check(value), { attempts: 1 }).to(out)

/** Programs whose call fails before any `keyBy`, and what they write for -3 after a replay. */
const CALLS: Record<string, [(stream: Input, check: Check) => void, number[]]> = {
  'the input': [calling, [-3]],
  filter: [(stream, check) => calling(stream.filter(Boolean), check), [-3]],
  split: [(stream, check) => calling(stream.split({ all: Boolean }).all, check), [-3]],
  map: [(stream, check) => calling(stream.map(cents), check), [-300]],
  flatMap: [(stream, check) => calling(stream.flatMap(twice), check), [3]],
  'one of two branches': [(stream, check) => [stream.to(out), calling(stream, check)], [-3]],
}

function cents(value: number): number {
  return value * 100
}

function twice(value: number): number[] {
  return [value, -value]
}

const strict: Check = (value) => (value < 0 ? assert.fail('bug') : value)

function play(seed: string, scenario: (site: Site, tools: ReturnType<typeof toolsOf>) => unknown) {
  return Site.play(seed, async (site) => {
    for (const name of ['in', 'out']) await site.create(name, 2)
    await scenario(site, toolsOf(site))
  })
}

function toolsOf({ all, client }: Site) {
  const admin = adminOf(client, new SimRandom('admin'))
  const letters = async () => (await DeadLetters.of(client, 'in', OPTIONS))!
  return {
    replay: (more = {}) => all.ask(admin.replayDeadLetters(input, { ...OPTIONS, ...more })),
    count: () => all.ask(letters().then((one) => one.count())),
    discard: () => all.ask(letters().then((one) => one.discard())),
    async expire(name: string) {
      await all.ask(admin.alterConfigs({ topic: name }, { 'retention.ms': '1' }))
      const ranges = () => all.ask(lookUpRanges(remoteRequests(client), name))
      while ((await ranges()).some(({ earliest, latest }) => earliest < latest))
        await all.cluster.sim.runFor(10_000)
      await all.ask(admin.alterConfigs({ topic: name }, { 'retention.ms': '-1' }))
    },
    ranges: (name: string) => all.ask(lookUpRanges(remoteRequests(client), name)),
  }
}

/** Runs a program, and with `isPurged` until it has purged its repartition topics. */
async function run(site: Site, build: (t: Builder) => void, isPurged: boolean) {
  await site.start('a', () => app('shop', (t) => void build(t)))
  await site.runFor(isPurged ? 31_000 : 2000)
  // A purge follows a commit.
  await site.write('in', [{ key: 'other', value: 0 }])
  await site.runFor(2000)
  await site.stop('a')
}

describe('the dead letters of a stream application', () => {
  for (const isPurged of [false, true]) {
    const when = isPurged ? 'after a purge' : 'before a purge'
    for (const [name, build] of Object.entries(SUMS)) {
      it(`are replayed once into ${name} after keyBy, ${when}`, () =>
        play(name, async (site, { replay, count, ranges }) => {
          const random = new SimRandom(`${SEED} ${name}`)
          const timestampMs = Math.floor(site.client.clock.nowMs()) - 3 * DAY_MS
          const values = [10, -3, -1, ...Array.from({ length: 20 }, () => random.below(20) - 5)]
          const records = values.map((value) => {
            return { key: KEYS[random.below(KEYS.length)]!, value, timestampMs }
          })
          await site.write('in', records)
          await run(site, (t) => build(t, strict), isPurged)
          const starts = await ranges('shop-by-key-repartition')
          assert.equal(
            starts.some(({ earliest }) => earliest > 0),
            isPurged,
          )
          const failed = values.filter((value) => value < 0).length
          assert.equal(await count(), failed)
          await site.start('b', () => app('shop', (t) => void build(t, Number)))
          assert.equal((await replay({ limit: 1 })).replayed, 1)
          assert.equal((await replay()).replayed, failed - 1)
          assert.deepEqual([(await replay()).replayed, await count()], [0, 0])
          await site.runFor(3000)
          const sums = new Map(await site.read('out', 1))
          for (const [key, own] of Map.groupBy(records, ({ key }) => key))
            assert.equal(
              sums.get(key),
              own.reduce((sum, { value }) => sum + value, 0),
            )
        }))
    }

    for (const [name, build] of Object.entries(COMPUTED)) {
      it(`stay listed for ${name} until they are discarded, ${when}`, () =>
        play(name, async (site, { replay, count, discard }) => {
          await site.write('in', [{ key: 'a', value: -3 }])
          await run(site, (t) => build(t, strict), isPurged)
          const { replayed, rejected } = await replay({ allowUnverified: true })
          assert.deepEqual([replayed, rejected, await count()], [0, 1, 1])
          assert.deepEqual([await discard(), await count()], [1, 0])
        }))
    }
  }

  for (const isExpired of [false, true]) {
    for (const [name, [build, expected]] of Object.entries(CALLS)) {
      it(`repeat no work after ${name}, with ${isExpired ? 'expired' : 'kept'} input`, () =>
        play(name, async (site, { replay, count, expire }) => {
          await site.write('in', [{ key: 'a', value: -3 }])
          await run(site, (t) => build(unkeyed(t), strict), false)
          if (isExpired) await expire('in')
          await site.start('b', () => app('shop', (t) => void build(unkeyed(t), Number)))
          const { rejected } = await replay()
          await site.runFor(3000)
          const written = (await site.read('out', 1)).filter(([key]) => key === 'a')
          assert.deepEqual([written.map(([, value]) => value), await count()], [expected, rejected])
        }))
    }
  }

  it('are not written to a topic that another operator of the application reads too', () =>
    play('readers', async (site, { replay, count }) => {
      await site.write('in', [{ key: 'a', value: -3 }])
      const build = (t: Builder) => {
        t.stream(input).to(out)
        t.each('check', input, { deadLetter: 'dead', attempts: 1 }, (value) => void strict(value))
      }
      await run(site, build, false)
      assert.deepEqual([(await replay()).rejected, await count()], [1, 1])
    }))

  it('reach a handler only as the input record, and never as a computed value', () =>
    play('computed', async (site, { replay, expire }) => {
      await site.write('in', [{ key: 'a', value: 3 }])
      await run(site, (t) => calling(unkeyed(t).flatMap(twice), strict), false)
      await expire('in')
      assert.equal((await replay({ handler: assert.fail })).rejected, 1)
    }))

  it('are not written to a repartition topic that a later version no longer reads', () =>
    play('removed', async (site, { replay }) => {
      await site.write('in', [{ key: 'a', value: -3 }])
      await run(site, (t) => SUMS['an aggregate']!(t, strict), false)
      await run(site, (t) => t.stream(input).to(out), false)
      const { replayed, rejected } = await replay()
      assert.deepEqual([replayed, rejected], [0, 1])
    }))

  it('are not passed to a handler of the input if they come from after keyBy', () =>
    play('handler', async (site, { replay }) => {
      await site.write('in', [{ key: 'a', value: -3 }])
      await run(site, (t) => SUMS['an aggregate']!(t, strict), false)
      const { replayed, rejected } = await replay({ handler: assert.fail })
      assert.deepEqual([replayed, rejected], [0, 1])
    }))

  it('do not replace the newer row of a table whose topic is not compacted', () =>
    play('table', async (site, { replay, count }) => {
      await site.write('in', [
        { key: 'a', value: -3 },
        { key: 'a', value: 5 },
      ])
      const build = (t: Builder) => t.table('rows', input, { deadLetter: 'dead', time: strict })
      await run(site, build, false)
      await assert.rejects(replay({ allGroups: true }), { code: 'conflict', message: /table/ })
      assert.equal(await count(), 1)
    }))
})
