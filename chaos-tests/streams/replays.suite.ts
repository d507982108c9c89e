/** Tests on a simulated cluster that an application's dead letters are listed and discarded. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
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
const DAY_MS = 86_400_000

const keyed = (t: Builder) =>
  t.stream(input, { deadLetter: 'dead' }).keyBy('by-key', (_, key) => key, string)
const summing = (check: Check) => ({
  init: () => 0,
  add: (sum: number, value: number) => sum + check(value),
})

/** Each program calls `check` once for a record. */
const PROGRAMS: Record<string, (t: Builder, check: Check) => void> = {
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
  'a call': (t, check) => calling(unkeyed(t), check),
  'a table': (t, check) => t.table('rows', input, { deadLetter: 'dead', time: check }),
}

type Input = ReturnType<typeof unkeyed>
const unkeyed = (t: Builder) => t.stream(input, { deadLetter: 'dead' })
const calling = (stream: Input, check: Check) =>
  stream.mapAsync('call', async (value) => check(value), { attempts: 1 }).to(out)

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
  }
}

async function run(site: Site, build: (t: Builder) => void) {
  await site.start('a', () => app('shop', (t) => void build(t)))
  await site.runFor(4000)
  await site.stop('a')
}

describe('the dead letters of a stream application', () => {
  for (const [name, build] of Object.entries(PROGRAMS)) {
    it(`stay listed for ${name} until they are discarded`, () =>
      play(name, async (site, { replay, count, discard }) => {
        await site.write('in', [{ key: 'a', value: -3 }])
        await run(site, (t) => build(t, strict))
        const rejection = { code: 'conflict', message: /only a queue.*queue discard/ }
        await assert.rejects(replay({ allowUnverified: true }), rejection)
        assert.deepEqual([await count(), await discard(), await count()], [1, 1, 0])
      }))
  }

  it('reach a handler only as the input record, and never as a computed value', () =>
    play('computed', async (site, { replay, expire }) => {
      await site.write('in', [{ key: 'a', value: 3 }])
      await run(site, (t) => calling(unkeyed(t).flatMap(twice), strict))
      await expire('in')
      assert.equal((await replay({ handler: assert.fail })).rejected, 1)
    }))

  it('are not passed to a handler of the input if they come from after keyBy', () =>
    play('handler', async (site, { replay }) => {
      await site.write('in', [{ key: 'a', value: -3 }])
      await run(site, (t) => PROGRAMS['an aggregate']!(t, strict))
      const { replayed, rejected } = await replay({ handler: assert.fail })
      assert.deepEqual([replayed, rejected], [0, 1])
    }))
})
