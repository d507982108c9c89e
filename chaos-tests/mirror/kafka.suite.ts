/**
 * Moves from Apache Kafka to three nodes and back with the commands that docs/start/from-kafka.md
 * prints, while both sides are killed. A Kafka Streams application moves with its state.
 * MIRROR_BROKERS=3 gives Kafka several brokers, so that its leaders change too.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SimRandom } from '../../base/sim/random.ts'
import { skip } from '../../base/testing/skip.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { alterQuotas, listQuotas } from '../../libraries/client/admin/quotas.ts'
import { growTopic, listTopics, untilLed } from '../../libraries/client/admin/topics.ts'
import { JavaProgram, readCommitted, textOf } from '../../tools/rig/java-program.ts'
import { linesOf } from '../../tools/rig/nodes.ts'
import { sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { prepareKafkaLibs, Unavailable } from '../../tools/rig/toolchains.ts'
import { assertSame, HURRY, Party, textRecords, WAIT } from './party.ts'

const PAGE = new URL('../../docs/start/from-kafka.md', import.meta.url)
const MONTH_MS = 30 * 86_400_000
/** The topics of Kafka Streams' `WordCountDemo`. */
const [LINES, COUNTS] = ['streams-plaintext-input', 'streams-wordcount-output']
const COMMON = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'share.coordinator.state.topic.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
}
const KAFKA = {
  ...COMMON,
  'log.retention.ms': '-1',
  'message.max.bytes': '3000000',
  'log.cleaner.backoff.ms': '500',
  // A killed broker serves deleted records again unless it has saved its log start offsets.
  'log.flush.start.offset.checkpoint.interval.ms': '200',
  'log.initial.task.delay.ms': '200',
}

describe('chaos-tests/mirror: from Apache Kafka and back', function () {
  this.timeout(600_000)
  this.bail(true)
  const random = new SimRandom(SEED)
  const directory = temporaryDirectory('mirror')
  let kafkaLibs: string
  let brokers: ServerGroup
  let nodes: ServerGroup
  let kafka: Party
  let here: Party
  let program: JavaProgram | undefined
  let lineCount = 0

  /** Runs the page's first command that starts with these words, and only adds `--yes`. */
  function printed(start: string) {
    const lines = readFileSync(PAGE, 'utf8').split('\n')
    const line = lines.find((one) => one.startsWith(`odradek mirror ${start}`))!
    const words = line.replace(/ +#.*/, '').replace('kafka:9092', kafka.bootstrap).split(' ')
    return here.must(...words.slice(1), '--yes')
  }

  /** Runs the application until it has counted 30 more lines, each exactly once. */
  async function countWords(party: Party, keepsState = true): Promise<void> {
    const file = join(directory, 'word-count.properties')
    const state = join(directory, 'state')
    if (!keepsState) rmSync(state, { recursive: true })
    const properties = {
      'bootstrap.servers': party.bootstrap,
      'application.id': 'words',
      'state.dir': state,
      'processing.guarantee': 'exactly_once_v2',
      'session.timeout.ms': '6000',
      'heartbeat.interval.ms': '1000',
      'repartition.purge.interval.ms': '999999999',
    }
    writeFileSync(file, linesOf(properties))
    const className = 'org.apache.kafka.streams.examples.wordcount.WordCountDemo'
    program = new JavaProgram('word-count', kafkaLibs, className, [file], { directory })
    program.start()
    for (let at = 0; at < 30; at++) {
      await party.send(LINES, [{ value: Buffer.from('fig'), partition: at % 2 }])
    }
    lineCount += 30
    const counts = async () =>
      (await readCommitted(party.cluster, COUNTS)).map(({ key, value }) => {
        return `${textOf(key)} ${Buffer.from(value!).readBigInt64BE()}`
      })
    await until('the words are counted', async () => (await counts()).length >= lineCount, WAIT)
    await program.end('SIGTERM')
    assert.deepEqual(
      await counts(),
      Array.from({ length: lineCount }, (_, at) => `fig ${at + 1}`),
    )
  }

  before(async function () {
    kafkaLibs = await prepareKafkaLibs().catch((error) => {
      if (!(error instanceof Unavailable)) throw error
      return skip(this, error.message)
    })
    const jvm = {
      runtimeArguments: ['-Xms256M', '-XX:TieredStopAtLevel=1'],
      readyTimeoutMs: 180_000,
    }
    const count = Number(process.env['MIRROR_BROKERS'] ?? 1)
    brokers = await ServerGroup.start({
      peer: 'kafka',
      count,
      kafkaLibs,
      properties: KAFKA,
      ...jvm,
    })
    const properties = { ...COMMON, 'log.retention.check.interval.ms': '1000' }
    nodes = await ServerGroup.start({ peer: 'odradek', count: 3, properties })
    kafka = new Party(brokers.bootstrap)
    here = new Party(nodes.bootstrap)
  })

  after(async () => {
    await program?.end('SIGKILL')
    await Promise.all([kafka, here].map((party) => party?.cluster.close()))
    await Promise.all([brokers?.remove(), nodes?.remove()])
    rmSync(directory, { recursive: true, force: true })
  })

  it('starts to copy a cluster that has a history', async () => {
    await kafka.create('orders', 6)
    await kafka.generate(random, 'orders', 150)
    await kafka.deleteBefore('orders', 0, 11)
    await kafka.create('archive')
    await kafka.send('archive', textRecords(1000, { timestampMs: Date.now() - MONTH_MS }))
    await kafka.send('archive', [{ value: randomBytes(2_000_000) }])
    await kafka.commit('lagging', 'archive', [700])
    await kafka.commit('workers', 'archive', [990], '', true)
    await kafka.create('stamped', 1, { 'message.timestamp.type': 'LogAppendTime' })
    await kafka.send('stamped', textRecords(5))
    await kafka.create('emptied')
    await kafka.send('emptied', textRecords(50))
    await kafka.deleteBefore('emptied', 0, 50)
    const compacted = {
      'cleanup.policy': 'compact',
      'min.cleanable.dirty.ratio': 0,
      'segment.ms': 100,
    }
    await kafka.create('prices', 1, compacted)
    await kafka.generate(random, 'prices', 60)
    await sleep(200) // The segment becomes older than segment.ms.
    await kafka.send('prices', [{ key: Buffer.from('last'), value: null }])
    await until(
      'Kafka has compacted',
      async () => (await kafka.records('prices')).length < 60,
      WAIT,
    )
    // Neither side compacts any further, so that they can be compared.
    await alterConfigs(kafka.requests, { topic: 'prices' }, { 'cleanup.policy': 'delete' })
    await alterConfigs(
      kafka.requests,
      { group: 'billing' },
      { 'consumer.session.timeout.ms': 50_000 },
    )
    await alterQuotas(kafka.requests, { user: 'ann' }, { producer_byte_rate: 12_345 })
    await kafka.create(LINES, 2)
    await kafka.create(COUNTS)
    await countWords(kafka)

    await printed('create')
    await printed('status')
    assert.equal(await here.setting('archive', 'retention.ms'), '-1')
    assert.equal(await here.setting('archive', 'max.message.bytes'), '3000000')
    assert.deepEqual(await listQuotas(here.requests), await listQuotas(kafka.requests))
    const settings = await readConfigs(here.requests, { group: 'billing' })
    assert.equal(settings.get('consumer.session.timeout.ms')?.value, '50000')
  })

  it('keeps to its throttle, and continues through kills on both sides', async () => {
    await here.must('mirror', 'create', kafka.bootstrap, '--throttle', '200KB')
    await sleep(1000) // No status shows that every node has the throttle.
    const startedMs = Date.now()
    for (let at = 0; at < 120; at++) {
      await kafka.send('orders', [{ value: randomBytes(100_000), partition: at % 6 }])
    }
    const lagOf = async () => (await here.status()).reduce((sum, row) => sum + row.lag!, 0)
    // Three nodes need 20 s for these 12 MB, less their first fetches.
    assert.ok((await lagOf()) > 0 || Date.now() - startedMs > 15_000)
    for (const server of [...nodes.nodes, ...brokers.nodes]) {
      await server.kill()
      await sleep(1500) // The server stays down.
      await server.start()
      await kafka.generate(random, 'orders', 15)
    }
    await here.must('mirror', 'create', kafka.bootstrap, '--throttle', 'none')
    await here.untilStatus(({ lag, state }) => lag === 0 && state === 'copying')
  })

  it('names a producer that is still writing, and changes nothing', async () => {
    let isOver = false
    const write = async () => {
      for (; !isOver; await sleep(50)) await kafka.send('orders', textRecords(1, { partition: 4 }))
    }
    const writing = write()
    const { code, output } = await here.run('mirror', 'promote', '--yes', '--wait', '2s')
    isOver = true
    await writing
    assert.equal(code, 5, output)
    assert.match(output, /still writing to orders-4/)
    assert.ok((await here.status()).every(({ state }) => state === 'copying'))
  })

  it('has every offset, record and position after the promotion', async () => {
    await growTopic(kafka.requests, 'orders', 7)
    await untilLed(kafka.requests, 'orders', 7)
    await kafka.create('late')
    await kafka.generate(random, 'late', 5)
    await kafka.generate(random, 'orders', 20)
    await printed('promote')
    await assertSame(kafka, here, await listTopics(kafka.requests))
    await here.must('mirror', 'promote', '--yes')
    await printed('status')
  })

  it('runs the applications here with their state', async () => {
    await countWords(here)
    await countWords(here, false)
    const count = (await here.records('archive')).length
    await here.send('archive', [{ value: randomBytes(2_500_000) }])
    assert.equal((await here.records('archive')).length, count + 1)
    await here.commit('workers', 'archive', [1001], '', true)
    await growTopic(here.requests, 'orders', 8)
    await untilLed(here.requests, 'orders', 8)
    await here.generate(random, 'orders', 600)
    await here.create('newer', 2)
    await here.generate(random, 'newer', 20)
  })

  it('reports a forgotten producer, and does not write behind it', async () => {
    await kafka.send('late', textRecords(1))
    const status = await here.run('mirror', 'status')
    assert.equal(status.code, 7, status.output)
    assert.match(status.output, /late-0: A producer has written/)
    const before = await kafka.ranges('orders')
    assert.match((await here.run('mirror', 'back', ...HURRY)).output, /another producer .* late-0/)
    assert.deepEqual(await kafka.ranges('orders'), before)
    await here.must('topic', 'delete', 'late', '--yes')
  })

  it('has every offset, record and position after an interrupted way back', async () => {
    const endOf = async () => (await kafka.ranges('orders'))[0]!.latest
    const start = await endOf()
    const interrupted = here.run('mirror', 'back', ...HURRY, '--timeout', '1000')
    await until('records arrive', async () => (await endOf()) > start, { ...WAIT, intervalMs: 5 })
    await brokers.nodes[0]!.kill()
    await sleep(3000) // The broker stays down.
    await brokers.nodes[0]!.start()
    await interrupted
    await printed('back')
    await assertSame(kafka, here, await listTopics(here.requests), true)
    await countWords(kafka)
    await printed('delete')
    assert.equal((await here.run('mirror', 'status')).code, 4)
  })
})
