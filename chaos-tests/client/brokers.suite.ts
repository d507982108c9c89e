/**
 * Runs the tests of `odradek/client` on real nodes of Odradek and of Apache Kafka, with killed
 * processes and in groups with the Java client. KAFKA_LIBS names the jars of another Kafka version.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { skip } from '../../base/testing/skip.ts'
import { bytes, topic } from '../../libraries/client/client.ts'
import { type Peer, type ServerProcess, startServer } from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, Unavailable } from '../../tools/rig/toolchains.ts'
import { attemptTests } from './testing/attempts.ts'
import { completenessTests } from './testing/completeness.ts'
import { groupTests, handlerTests } from './testing/consuming.ts'
import { historyTests, resumeTests, tableTests } from './testing/current-state.ts'
import { feedTests } from './testing/feeds.ts'
import { eventually, fixture, range } from './testing/fixture.ts'
import { failureTests, positionTests, programTests } from './testing/guarantees.ts'
import { lostResponseTests } from './testing/lost-responses.ts'
import { kafkaJsTests, migrationTests } from './testing/migrating.ts'
import { adminTests, sendTests, transactionTests } from './testing/producing.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'

const SMALL_JVM = ['-Xms128m', '-Xmx256m', '-XX:TieredStopAtLevel=1']
const STUCK_CONSUMER = join(import.meta.dirname, 'stuck-consumer.ts')
const ASSIGNORS = 'org.apache.kafka.clients.consumer'
/** Our protocol, the Java consumer's setting, and the assignor that the group must end up with. */
const JAVA_GROUPS = [
  ['consumer', 'group.protocol=consumer', 'uniform'],
  [
    'classic',
    `partition.assignment.strategy=${ASSIGNORS}.CooperativeStickyAssignor`,
    'cooperative-sticky',
  ],
  ['classic', `partition.assignment.strategy=${ASSIGNORS}.RangeAssignor`, 'range'],
] as const

let server: ServerProcess
const brokers = () => server.bootstrap

for (const peer of ['odradek', 'kafka'] satisfies Peer[]) {
  describe(`odradek/client on ${peer}`, function () {
    this.timeout('4m')
    let isStarted = false

    before(async function () {
      const kafka = peer === 'kafka' && {
        kafkaLibs: process.env['KAFKA_LIBS'] ?? (await kafkaLibs(this)),
        runtimeArguments: SMALL_JVM,
      }
      server = await startServer({
        peer,
        properties: CLIENT_TEST_SETTINGS,
        readyTimeoutMs: 180_000,
        ...kafka,
      })
      isStarted = true
    })
    after(async () => {
      if (isStarted) await server.kill().then(() => server.remove())
    })

    describe('sending', () => sendTests(brokers))
    describe('handlers', () => handlerTests(brokers))
    describe('KIP-848 groups', () => groupTests(brokers, 'consumer'))
    describe('classic groups', () => groupTests(brokers, 'classic'))
    describe('transactions', () => transactionTests(brokers))
    describe('positions', () => positionTests(brokers))
    describe('completeness', () => completenessTests(brokers))
    describe('tables', () => tableTests(brokers))
    describe('feeds', () => feedTests(brokers))
    describe('the history of a key', () => historyTests(brokers))
    describe('resumed reads', () => resumeTests(brokers))
    describe('failures', () => failureTests(brokers))
    describe('attempts', () => attemptTests(brokers))
    describe('programs', () => programTests(brokers))
    describe('admin', () => adminTests(brokers))
    describe('lost responses', () => lostResponseTests(brokers))
    describe('migration', () => migrationTests(brokers))
    describe('KafkaJS', () => kafkaJsTests(brokers))
    describe('other processes', processTests)

    it('does not retry a record that exceeds the request size limit', async () => {
      await using f = await fixture(brokers(), 1, { deliveryTimeout: '1m' })
      const value = Buffer.alloc(101 * 1024 * 1024)
      const sent = f.client.send(topic(f.numbers.name, { value: bytes }), { value })
      await assert.rejects(sent, /MESSAGE_TOO_LARGE/)
      await f.fill(0, 1)
      assert.equal((await f.readAll(f.numbers)).length, 1)
    })
  })
}

async function kafkaLibs(context: Mocha.Context): Promise<string> {
  try {
    return await prepareKafkaLibs()
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error
    return skip(context, error.message)
  }
}

/** Collects the numbers that a process prints, and kills it at the end of the test. */
function watch(child: ChildProcess, seen: Set<number>) {
  const closed = once(child, 'close')
  createInterface(child.stdout!).on('line', (line) => /^\d+$/.test(line) && seen.add(Number(line)))
  return {
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL')
      await closed
    },
  }
}

function processTests(): void {
  it('skips nothing after a consumer is killed inside a handler', async () => {
    await using f = await fixture(brokers(), 2)
    await f.fill(0, 200, 20)
    const seen = new Set<number>()
    {
      const args = [STUCK_CONSUMER, brokers(), f.numbers.name, f.group, '50']
      await using _ = watch(
        spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] }),
        seen,
      )
      await eventually(
        'the other keys are done',
        async () => seen.size >= 192 && (await f.committed()) > 50,
      )
    }
    await f.client.consume(f.numbers, { group: f.group }, ({ value }) => seen.add(value!))
    await eventually('every record has been handled', () => seen.size === 200)
  })

  for (const [protocol, setting, assignor] of JAVA_GROUPS) {
    it(`shares a group with Java under ${assignor}, whoever joins first`, async function () {
      const libs = await kafkaLibs(this)
      await using f = await fixture(brokers(), 4)
      const seen = new Set<number>()
      const start = () =>
        f.client.consume(f.numbers, { group: f.group, protocol }, ({ value }) => seen.add(value!))
      const args = [
        ...[...SMALL_JVM, '-cp', `${libs}/*`, 'org.apache.kafka.tools.consumer.ConsoleConsumer'],
        ...['--bootstrap-server', brokers(), '--topic', f.numbers.name, '--group', f.group],
        ...['--from-beginning', '--command-property', setting],
      ]
      let consumer = await start()
      await using _ = watch(spawn('java', args, { stdio: ['ignore', 'pipe', 'ignore'] }), seen)
      for (const round of range(0, 2)) {
        await eventually('they share the partitions', async () => {
          const group = await f.client.admin.describeGroup(f.group)
          const counts = group.members.map(({ assignment }) => assignment.length)
          return `${counts}` === '2,2' && consumer.assignment.length === 2
        })
        assert.equal((await f.client.admin.describeGroup(f.group)).assignor, assignor)
        await f.fill(round * 100, round * 100 + 100, 50)
        await eventually('every record has been handled', () => seen.size === round * 100 + 100)
        await consumer.close()
        if (round === 0) consumer = await start()
      }
    })
  }
}
