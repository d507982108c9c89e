/**
 * Follows docs/build/streams-changes.md on Odradek and on Apache Kafka, and compares the totals and
 * the webhooks with a direct computation. On the way, it tries the commands that must be rejected.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startServer } from '../rig/processes.ts'
import { orSkip, prepareKafkaLibs } from '../rig/toolchains.ts'
import { ROOT } from '../test/files.ts'
import { Program, runCommands, scriptOf } from './program.ts'

const PAGE = readFileSync(join(ROOT, 'docs/build/streams-changes.md'), 'utf8')
const BLOCKS = [...PAGE.matchAll(/^```sh\n([\s\S]*?)^```$/gm)].map(([, commands]) => commands!)
const WAIT = { timeoutMs: 120_000, intervalMs: 500 }
const PROPERTIES = {
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

type Usage = readonly [customer: string, units: number]

/** Returns the totals, and the customers whose total has ever reached the limit. */
function expectedOf(usage: readonly Usage[], hasRefunds: boolean) {
  const totals: Record<string, number> = {}
  const alerted = new Set<string>()
  for (const [customer, units] of usage) {
    totals[customer] = (totals[customer] ?? 0) + (hasRefunds || units > 0 ? units : 0)
    if (totals[customer] >= 100) alerted.add(customer)
  }
  return { totals, alerted }
}

async function lastValues(cluster: Cluster, topic: string): Promise<Record<string, number>> {
  const fetcher = new Fetcher(cluster, { startAt: 'earliest', isolation: 'committed' })
  const values: Record<string, number> = {}
  for (const partition of (await cluster.topic(topic)).partitions.keys()) {
    const end = await fetcher.offset(topic, partition, 'latest')
    await fetcher.assign([{ topic, partition }])
    while (fetcher.positions()[0]!.offset < end) {
      for (const { key, value } of await fetcher.poll()) values[String(key)] = Number(String(value))
    }
  }
  return values
}

for (const peer of ['odradek', 'kafka'] as const) {
  describe(`docs/build/streams-changes.md on ${peer}`, function () {
    this.timeout('10m')

    it('gives the right totals, and sends each webhook once', async function () {
      const kafkaLibs = peer === 'kafka' ? await orSkip(this, prepareKafkaLibs()) : undefined
      const kafka = kafkaLibs && { kafkaLibs, readyTimeoutMs: 180_000 }
      const server = await startServer({ peer, properties: PROPERTIES, ...kafka })
      // Inside the package, the programs can import it by name.
      mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
      const cwd = mkdtempSync(join(ROOT, 'dist/examples/changes-'))
      const options = { bootstrap: [server.bootstrap], clientId: 'test', timeoutMs: 30_000 }
      const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
      const posted: string[] = []
      const receiver = createServer((request, response) => {
        void text(request).then((body) => response.end(String(posted.push(body))))
      })
      await once(receiver.listen(0, '127.0.0.1'), 'listening')
      await using _ = {
        async [Symbol.asyncDispose]() {
          await Promise.all([cluster.close(), once(receiver.close(), 'close'), server.remove()])
          rmSync(cwd, { recursive: true, force: true })
        },
      }
      const shell = (commands: string) => runCommands(commands, server.bootstrap, cwd)
      const start = (file: string, env = {}) => {
        writeFileSync(join(cwd, `${file}.mjs`), scriptOf(file, server.bootstrap))
        return new Program({ cwd, env }, [process.execPath, `${file}.mjs`])
      }
      const random = new SimRandom(SEED)
      const usage: Usage[] = [60, 70, -40].map((units) => ['ann', units])
      const write = async (count: number) => {
        const more = Array.from({ length: count }, (): Usage => {
          return [`c${random.below(usage.length < 300 ? 20 : 40)}`, random.below(40) - 10]
        })
        usage.push(...more)
        await cluster.refresh('usage')
        const records = more.map(([key, units]) => {
          return { key: Buffer.from(key), value: Buffer.from(String(units)) }
        })
        await new Producer(cluster).send('usage', records)
      }
      const expectTotals = (topic: string, hasRefunds = true) => {
        const { totals } = expectedOf(usage, hasRefunds)
        const isRight = async () => isDeepStrictEqual(await lastValues(cluster, topic), totals)
        return until(`${topic} has the expected totals`, isRight, WAIT)
      }
      const blocks = [...BLOCKS]
      const nextBlock = () => shell(blocks.shift()!)

      await nextBlock()
      const { port } = receiver.address() as AddressInfo
      await using _notify = start('notify.mts', { WEBHOOK: `http://127.0.0.1:${port}/` })
      await using first = start('meter.mts')
      await write(150)
      await expectTotals('totals', false)
      await assert.rejects(shell('npx odradek topic alter usage --partitions 6'), /meter .*keyBy/)
      await first.interrupt()
      const rewind = 'npx odradek group reset meter --to 2020-01-01T00:00Z --yes'
      await assert.rejects(shell(rewind), /meter is a stream application/)
      await shell('npx odradek group delete meter --yes')
      await write(50)
      await using rejected = start('meter.mts')
      await until('the start fails', () => rejected.exitCode === 1, WAIT)
      await shell(/`(npx odradek streams resume meter)`/.exec(rejected.stderr)![1]!)
      await using old = start('meter.mts')

      await nextBlock()
      await using corrected = start('meter-2.mts')
      await write(100)
      await expectTotals('totals-2')
      await expectTotals('totals', false)
      await nextBlock()
      await old.interrupt()
      const { alerted } = expectedOf(usage, false)
      await nextBlock()

      await nextBlock()
      await until(
        'usage has grown',
        async () => (await cluster.refresh('usage')).partitions.length === 6,
      )
      await write(300)
      await expectTotals('totals-2')

      await nextBlock()
      await using _staging = start('meter-2.mts', { PREFIX: 'staging.' })
      await expectTotals('staging.totals-2')
      assert.deepEqual(blocks, [])
      const expected = [...new Set([...alerted, ...expectedOf(usage, true).alerted])].sort()
      await until('all webhooks are sent', () => posted.length >= expected.length, WAIT)
      assert.deepEqual(posted.sort(), expected)

      await corrected.interrupt()
      const { leaderId } = await cluster.leader('usage', 0)
      const topics = [{ name: 'usage', partitions: [{ partitionIndex: 0, offset: 5 }] }]
      await cluster.request(leaderId, deleteRecords, { topics, timeoutMs: 5000 })
      await assert.rejects(
        shell('npx odradek streams reset meter-2 --yes'),
        /usage-0 before offset 5/,
      )
    })
  })
}
