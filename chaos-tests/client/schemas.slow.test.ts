import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { until } from '../../base/testing/until.ts'
import { bytes, connect, string, topic } from '../../libraries/client/client.ts'
import type { Codec } from '../../libraries/client/topics/codec.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { idFrame } from '../../libraries/schemas/testing/frames.ts'
import { startCluster } from '../../testing/start-cluster.ts'

describe('odradek/schemas', () => {
  it('creates a codec once the registry has a leader, or fails after connectTimeout', async () => {
    await using cluster = await startCluster({ schemaRegistry: true })
    const [first, ...others] = cluster.nodes
    const url = first!.schemaRegistryUrl
    const options = { subject: 's-value', schema: '"int"', register: true }
    for (const node of cluster.nodes) await node.kill()
    const impatient = schemaRegistry({ url, connectTimeout: 300 })
    await assert.rejects(avro(impatient, options), { name: 'RegistryError', status: 503 })
    const created = avro<number>(schemaRegistry({ url }), options)
    const restarted = first!.start()
    // The node must be without a leader for several attempts.
    await delay(realClock, 3000)
    await Promise.all([restarted, ...others.map((node) => node.start())])
    const codec = await created
    assert.equal(codec.decode(Buffer.from(codec.encode(7))), 7)
  })

  it('pauses during an outage of the registry, and dead-letters only bad records', async () => {
    const cluster = await startCluster({ nodes: 1 })
    const other = await startCluster({ nodes: 1, schemaRegistry: true })
    const events: string[] = []
    const log = (_: string, { event }: { event: string }) => void events.push(event)
    const client = await connect({ brokers: cluster.brokers, log })
    try {
      const registry = schemaRegistry({ url: other.schemaRegistryUrl })
      const codecOf = (register: boolean, ...fields: object[]) => {
        const schema = { type: 'record', name: 'R', fields }
        return avro<object>(registry, { subject: 't-value', schema, register })
      }
      const old = await codecOf(true, { name: 'n', type: 'int' })
      const value = await codecOf(
        false,
        { name: 'n', type: 'long' },
        { name: 's', type: 'string', default: '' },
      )
      await client.admin.createTopics(['t', 'f', 'dead'], { partitions: 1 })
      await client.send(topic('t', { value: bytes }), { value: idFrame(99) })
      await client.send(topic('t', { value: old }), [{ value: { n: 1 } }, { value: { n: 2 } }])
      await client.send(topic('f', { key: string, value: old }), { key: 'a', value: { n: 5 } })
      await other.nodes[0]!.kill()
      const feed = await client.feed(topic('f', { key: string, value }))
      const followed = feed.follow('a').next()
      const [seen, jobs]: [unknown[], unknown[]] = [[], []]
      const options = { group: 'g', from: 'earliest', deadLetter: 'dead' } as const
      await client.consume(topic('t', { value }), options, (record) => void seen.push(record.value))
      const work = (codec: Codec<object>) =>
        queue('q', codec, client).work({ attempts: 1 }, (job, { attempt }) => {
          jobs.push({ ...job, attempt })
        })
      await work(value)
      await queue('q', old, client).add({ n: 3 })
      const isWaiting = (name: string) => events.includes(`${name}.codec_waiting`)
      await until('both to report the outage', () => isWaiting('client') && isWaiting('queue'))
      // A waiting worker holds no job, so its crash cannot use an attempt.
      const healthy = await work(old)
      await until('another worker to get the job', () => jobs.length === 1)
      await healthy.close()
      await queue('q', old, client).add({ n: 4 })
      await other.nodes[0]!.start()
      await until('the records', () => seen.length === 2 && jobs.length === 2)
      assert.deepEqual(
        seen,
        [1, 2].map((n) => ({ n, s: '' })),
      )
      assert.deepEqual(jobs, [
        { n: 3, attempt: 1 },
        { n: 4, s: '', attempt: 1 },
      ])
      assert.deepEqual((await followed).value?.value, { n: 5, s: '' })
      const dead = []
      for await (const one of client.read(topic('dead', { value: bytes }), { until: 'latest' })) {
        dead.push(one.value)
      }
      assert.deepEqual(dead, [idFrame(99)])
    } finally {
      await client.close()
      await Promise.all([cluster.stop(), other.stop()])
    }
  })
})
