/** Migrates the keys of a handler on a simulated cluster, while instances are killed and added. */
import assert from 'node:assert/strict'
import { assertCovered, seeds, shortOrLong } from '../../base/testing/test-run.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { app, type Codec, json, string, topic } from '../../libraries/streams/app.ts'
import { committedPositions } from '../../libraries/streams/predecessors.ts'
import { Site } from './backlog/site.ts'

const PARTITIONS = 4
const IDS = Array.from({ length: 12 }, (_, id) => id)
const SPELLINGS = ['{"é":#}', '{"é": #}', '{"\\u00e9": #}', '{"é":#.0}']
const spelled = (id: number, at: number) => SPELLINGS[at % 4]!.replace('#', String(id))
/** Leaves the bytes of a key as they are, like release 0.2.0. */
const asWritten = { ...string, name: 'json' } as Codec<unknown>
const out = topic('out', { key: string, value: json<number>() })

/** Sends the number of records of a key. After 100 ms of silence, a timer sends its negative. */
const counter = (key: Codec<unknown>) => () => {
  const nameOf = (one: unknown) => String((key === asWritten ? JSON.parse(String(one)) : one).é)
  return app('shop', (t) => {
    t.each(
      'count',
      topic('in', { key, value: json<number>() }),
      {
        partitioner: 'any',
        state: json<number>(),
        onTimer: ({ key, state, send }) => send(out, nameOf(key), -state.get()!),
      },
      (_, { key, state, timer, send, timestampMs }) => {
        state.set((state.get() ?? 0) + 1)
        timer.at(timestampMs + 100)
        send(out, nameOf(key), state.get()!)
      },
    )
  })
}

function write(site: Site, keys: readonly (readonly [number, number])[], timestampMs: number) {
  const records = keys.map(([id, spelling]) => {
    return { key: spelled(id, spelling), value: 1, partition: id % PARTITIONS, timestampMs }
  })
  return site.write('in', records)
}

/** Leaves the state of one record for each key, and offsets without the notes of a migration. */
async function runOldRelease(site: Site, keys: readonly (readonly [number, number])[]) {
  await site.create('in', PARTITIONS)
  await site.create('out', 1)
  await write(site, keys, 1000)
  await site.start('a', counter(asWritten))
  await site.read('out', keys.length)
  await site.stop('a')
  await forgetNotes(site)
}

async function forgetNotes(site: Site) {
  const positions = await site.all.ask(committedPositions(site.client, counter(asWritten)()))
  const member = new GroupMember(site.client, { group: 'shop', topics: ['in'] })
  await site.all.ask(member.join())
  await site.all.ask(member.commit(positions.map((one) => ({ ...one, metadata: '' }))))
  await site.all.ask(member.close())
}

const countOf = (site: Site, name: string) => site.events.filter((one) => one.event === name).length

describe('the migration of keys that were stored as they were written', () => {
  for (const guarantee of ['exactly-once', 'at-least-once'] as const) {
    it(`keeps state and timers through kills and rebalances, ${guarantee}`, async () => {
      let isInterrupted = false
      for (const seed of seeds(shortOrLong(6, 60))) {
        await Site.play(`migration ${seed}`, async (site) => {
          const random = site.all.cluster.sim.random.split('migration')
          site.guarantee = guarantee
          await runOldRelease(
            site,
            IDS.map((id) => [id, id + seed]),
          )
          site.produceDelayMs = 40
          // The first instance is killed or has to share its partitions while it migrates them.
          void site.launch('a', counter(json())).catch(() => {})
          while (countOf(site, 'streams.migrated') === 0) await site.runFor(5)
          await site.runFor(random.between(0, 200))
          isInterrupted ||= countOf(site, 'streams.migrated') < PARTITIONS - 1
          if (seed % 3 !== 0) site.kill('a')
          await site.start(seed % 3 === 1 ? 'a' : 'b', counter(json()))
          await site.runFor(5000)
          // A query that decodes the keys of the changelog must not end with a tombstone.
          const changes = await site.read('shop-count-changelog', IDS.length)
          const last = new Map(changes.map(([key, value]) => [JSON.parse(key).é, value]))
          assert.deepEqual([...last.values()], Array(IDS.length).fill(1))
          const again = IDS.filter((id) => id < 8).map((id) => [id, random.below(4)] as const)
          await write(site, again, 1050)
          // One more key in each partition makes all timers due.
          await write(
            site,
            [20, 21, 22, 23].map((id) => [id, 0]),
            2000,
          )
          const found = await site.read('out', 2 * IDS.length + again.length + PARTITIONS)
          for (const id of IDS) {
            const values = found.filter(([key]) => key === `${id}`).map(([, value]) => value)
            assert.deepEqual(values, id < 8 ? [1, 2, -2] : [1, -1], `key ${id}, seed ${seed}`)
          }
        })
      }
      assertCovered(isInterrupted, 'no migration was interrupted')
    })
  }

  it('leaves the keys of a codec that changes them each time', async () => {
    await Site.play('prefix', async (site) => {
      await site.create('in', PARTITIONS)
      await site.create('out', 1)
      const plain = json<{ é: string }>()
      const decode = (bytes: Buffer) => ({ é: `user:${plain.decode(bytes).é}` })
      for (let run = 0; run < 3; run++) {
        await site.start('a', counter({ ...plain, decode } as Codec<unknown>))
        await write(site, [[1, 0]], 1000)
        await site.runFor(1000)
        await site.stop('a')
        await forgetNotes(site)
      }
      const values = (await site.read('out', 3)).map(([, value]) => value)
      assert.deepEqual(values, [1, 2, 3])
    })
  })

  it('finds the state of a key after a change of its codec, and after a revert', async () => {
    await Site.play('default', async (site) => {
      await site.create('in', PARTITIONS)
      await site.create('out', 1)
      const plain = json<{ é: number }>()
      const decode = (bytes: Buffer) => {
        const key = plain.decode(bytes)
        return key.é === 8 ? { ...key, region: 'eu' } : key
      }
      const keys = Array.from({ length: 1200 }, (_, at) => [PARTITIONS * at, 0] as const)
      await write(site, keys, 1000)
      await site.start('a', counter(json()))
      await site.read('out', keys.length)
      await site.stop('a')
      const changed = counter({ ...plain, decode } as Codec<unknown>)
      for (const [at, build] of [changed, counter(json())].entries()) {
        await site.start('a', build)
        await write(site, [[8, 0]], 1000)
        assert.deepEqual((await site.read('out', keys.length + at + 1)).at(-1), ['8', at + 2])
        await site.stop('a')
      }
    })
  })

  it('is not repeated at a later start, whether or not there was input', async () => {
    await Site.play('once', async (site) => {
      await runOldRelease(
        site,
        IDS.map((id) => [id, 1]),
      )
      let encodedCount = 0
      const plain = json<unknown>()
      const encode = (key: unknown) => {
        encodedCount++
        return plain.encode(key)
      }
      for (const [at, name] of ['a', 'a', 'b', 'b'].entries()) {
        encodedCount = 0
        await site.start(name, counter({ ...plain, encode }))
        assert.equal(encodedCount >= IDS.length, at === 0)
        if (at === 2) await write(site, [[0, 0]], 1000)
        await site.runFor(1000)
        await site.stop(name)
      }
    })
  })

  it('keeps equal keys apart if both have state', async () => {
    await Site.play('equal keys', async (site) => {
      const keys = [[1, 1] as const, [1, 2] as const]
      await runOldRelease(site, [...keys, [1, 2]])
      await assert.rejects(site.start('rejected', counter(json())), /separate state/)
      site.kill('rejected')
      for (const name of ['a', 'b']) {
        const accepted = name === 'a' ? ['count'] : []
        await site.start(name, () => ({ ...counter(json())(), accepted }))
        await write(site, keys, 1000)
        await site.runFor(1000)
        await site.stop(name)
      }
      const values = (await site.read('out', 7)).map(([, value]) => value)
      assert.deepEqual(values.slice(3).sort(), [2, 3, 3, 4])
    })
  })
})
