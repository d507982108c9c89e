/** Every optional option accepts undefined, both in its type and when the program runs. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { until } from '../../base/testing/until.ts'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { avro, protobuf, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { app, tumbling } from '../../libraries/streams/app.ts'
import { driver } from '../../libraries/streams/testing/driver.ts'
import { startCluster, type TestCluster } from '../../testing/start-cluster.ts'

const PAGES = new URL('../../docs/reference/types/', import.meta.url)
const TYPES = readdirSync(PAGES)
  .map((name) => readFileSync(new URL(name, PAGES), 'utf8'))
  .join('')
  .replaceAll('\r', '')
const DECLARATION =
  /^(?:interface|type) (\w+Options|\w*Login|TestTopic|Grace|JoinWindow)\b(.*)\n((?: .*\n)*)/gm
const DECLARATIONS = new Map(Array.from(TYPES.matchAll(DECLARATION), (one) => [one[1]!, one]))

function optionalProperties(name: string): RegExpExecArray[] {
  const [, , head = '', body = ''] = DECLARATIONS.get(name) ?? []
  const bases = head.includes('Pick<') ? [] : (head.match(/\w+Options/g) ?? [])
  const own = body.matchAll(/^ {4}readonly (\w+)\?: ((?:.*\n)*?.*);\n(?! {8}| {4}\})/gm)
  // A key that is missing from a request must not make `read` return every key's records.
  const isExempt = ([, property]: RegExpExecArray) => name === 'ReadOptions' && property === 'key'
  return [...own.filter((one) => !isExempt(one)), ...bases.flatMap(optionalProperties)]
}

/** Returns an object in which each optional property of these types is undefined. */
function unset(...types: string[]): object {
  const names = types.flatMap(optionalProperties).map(([, name]) => name)
  assert.ok(names.length > 0, `${types}`)
  return Object.fromEntries(names.map((name) => [name, undefined]))
}

describe('an optional option', () => {
  const numbers = topic('numbers', { key: string, value: json<number>() })
  const words = topic('words', { key: undefined, value: string })
  let cluster: TestCluster
  let access: { brokers: string[]; handleSignals: false; log(): void }

  before(async () => {
    const topics = ['numbers', 'words', 'counts'].map((name) => ({ ...unset('TestTopic'), name }))
    cluster = await startCluster({ ...unset('TestClusterOptions'), topics, schemaRegistry: true })
    access = {
      ...unset('ConnectionOptions'),
      brokers: cluster.brokers,
      handleSignals: false,
      log() {},
    }
  })
  after(() => cluster.stop())

  it('has undefined in its type', () => {
    const all = [...DECLARATIONS.keys()].flatMap(optionalProperties)
    assert.ok(all.length > 100)
    const strict = all.filter(([, , type]) => !type!.endsWith('undefined'))
    assert.deepEqual(
      strict.map(([, name]) => name),
      [],
    )
  })

  it('can be undefined in the client', async () => {
    await using client = await connect({ ...unset('ClientOptions'), ...access })
    await client.admin.createTopics(['more'], unset('CreateTopicsOptions'))
    const producer = client.transactional('writer', unset('TransactionalOptions'))
    await producer.transaction((tx) => tx.send(numbers, { key: 'a', value: 1 }))
    await client.send(words, { value: 'one' })
    // These lines compile only if the handler's value has the types of both topics.
    const values: (number | string | null)[] = []
    const options = { ...unset('ConsumeOptions'), group: 'both' }
    const consumer = await client.consume([numbers, words], options, ({ value }) => {
      // @ts-expect-error
      value satisfies number | null
      values.push(value)
    })
    await until('both records arrive', () => values.length === 2)
    await consumer.close()
    await client.admin.resetOffsets('both', { ...unset('ResetOptions'), to: 'earliest' })
    for await (const { value } of client.read(numbers, unset('ReadOptions'))) {
      assert.equal(value, 1)
      break
    }
    const feed = await client.feed(numbers, unset('FeedOptions'))
    assert.equal((await feed.follow('a', unset('FollowOptions')).next()).value?.value, 1)
  })

  it('can be undefined in a queue', async () => {
    await using jobs = queue('jobs', string, { ...unset('QueueOptions'), ...access })
    const done: string[] = []
    await jobs.add('job', unset('AddOptions'))
    await jobs.schedule('tick', { ...unset('ScheduleOptions'), every: '1h' }, 'tick')
    await jobs.work(unset('WorkOptions'), async (job) => void done.push(job))
    await until('the job runs', () => done.includes('job'))
  })

  it('can be undefined in a codec', async () => {
    const registry = schemaRegistry({
      ...unset('RegistryOptions'),
      url: cluster.schemaRegistryUrl!,
    })
    const options = { ...unset('ProtobufOptions'), register: true }
    const text = await avro(registry, {
      ...unset('CodecOptions'),
      subject: 'a',
      schema: '"string"',
      register: true,
    })
    assert.equal(text.decode(Buffer.from(text.encode('x'))), 'x')
    const schema = 'syntax = "proto3"; message M { int32 n = 1; }'
    const message = await protobuf(registry, { ...options, subject: 'p', schema })
    assert.deepEqual(message.decode(Buffer.from(message.encode({ n: 1 }))), { n: 1 })
  })

  it('can be undefined in a stream application', async () => {
    const counts = topic('counts', { key: string, value: json<number>() })
    const seen: unknown[] = []
    const counter = app('counter', (t) => {
      const input = t
        .stream(numbers, unset('StreamOptions'))
        .mapAsync('same', async (value) => value, unset('MapAsyncOptions'))
        .distinct('first', unset('DistinctOptions'))
      input.window(tumbling('1s', { ...unset('Grace'), grace: '0s' })).count('windows')
      input.each('copy', { ...unset('EachOptions'), sendsTo: [counts] }, (value, { key, send }) =>
        send(counts, key, value, unset('SendOptions')),
      )
      t.table('copies', counts, unset('TableOptions'))
        .updates(unset('UpdatesOptions'))
        .sink('out', (rows) => void seen.push(...rows), unset('SinkOptions'))
    })
    await driver(counter, unset('DriverOptions')).send(numbers, 'a', 1)
    assert.equal(seen.splice(0).length, 1)
    const running = await counter.start({ ...unset('StartOptions'), ...access })
    await until('the record arrives', () => seen.length > 0).finally(() => running.close())
  })
})
