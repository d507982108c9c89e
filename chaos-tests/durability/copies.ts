/*
 * Exactly once on real processes: a program with Kafka's Java client copies records in transactions
 * while each of three nodes is killed with SIGKILL again and again. At the end each record was copied
 * once and in order, and readers of committed records have not stood still for long.
 *
 *   node dist/chaos-tests/durability/copies.js --kills 10 --records 100000 [--seed S]
 */
import { spawn } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import type { Cluster } from '../../kafka/client/cluster.ts'
import { Consumer } from '../../kafka/client/consumer.ts'
import { Producer } from '../../kafka/client/producer.ts'
import { clientOf, readCommitted, textOf } from '../cluster/java-program.ts'
import { type Peer, sleep, temporaryDirectory } from '../cluster/processes.ts'
import { ServerGroup, waitUntilWhole } from '../cluster/server-group.ts'
import { prepareJava, prepareKafkaLibs } from '../cluster/toolchains.ts'
import { seeded } from './damage.ts'

const INPUT = 'copies-in'
const OUTPUT = 'copies-out'
const PARTITIONS = 4
const TRANSACTION = 750
const NODES = 3
const DOWN_MAX_MS = 2000
const POLL_EVERY_MS = 100
const STILL_MAX_MS = 10_000
const WHOLE_LIMIT_MS = 60_000
/** After the last kill, for what is left. */
const END_LIMIT_MS = 120_000

const print = (line: string) => process.stdout.write(`${line}\n`)

async function makeTopics(client: Cluster): Promise<void> {
  const topic = {
    numPartitions: PARTITIONS,
    replicationFactor: NODES,
    assignments: [],
    configs: [],
  }
  const topics = [INPUT, OUTPUT].map((name) => ({ name, ...topic }))
  const body = { topics, timeoutMs: 20_000, validateOnly: false }
  const answer = await client.askAny(createTopics, () => body)
  const errors = answer.topics.map(({ errorCode }) => errorCode)
  if (errors.some((code) => code !== 0)) throw new Error(`topics were not made: ${errors}`)
}

/** Kafka's client as the copier. */
class Copier {
  readonly ended: Promise<number | null>
  readonly logFile: string
  hasEnded = false
  readonly #child

  constructor(classPath: string, bootstrap: string, recordsOfEach: number) {
    this.logFile = join(temporaryDirectory('copies'), 'copier.log')
    const sizes = [PARTITIONS, recordsOfEach, TRANSACTION].map(String)
    const program = ['Copier', bootstrap, INPUT, OUTPUT, ...sizes]
    const flags = ['-Xmx512M', '-XX:TieredStopAtLevel=1', '-Dlog4j2.level=INFO']
    this.#child = spawn('java', [...flags, '-cp', classPath, ...program])
    const log = createWriteStream(this.logFile)
    this.#child.stdout.pipe(log, { end: false })
    this.#child.stderr.pipe(log, { end: false })
    this.ended = new Promise((resolve) => {
      this.#child.once('close', (code) => {
        this.hasEnded = true
        resolve(code)
      })
    })
  }

  async end(): Promise<number | null> {
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), END_LIMIT_MS)
    const code = await this.ended
    clearTimeout(timer)
    return code
  }
}

/** How long readers of committed records stood before records that others could read. */
class Stillness {
  longestMs = 0
  #isOver = false
  readonly #ended: Promise<unknown>

  constructor(client: Cluster) {
    this.#ended = Promise.all(
      Array.from({ length: PARTITIONS }, (_, partition) => this.#watch(client, partition)),
    )
  }

  async #watch(client: Cluster, partition: number): Promise<void> {
    const all = new Consumer(client, { startAt: 'earliest', patienceMs: WHOLE_LIMIT_MS })
    const committed = new Consumer(client, {
      startAt: 'earliest',
      patienceMs: WHOLE_LIMIT_MS,
      isolation: 'committed',
    })
    let stable = -1
    let sinceMs = performance.now()
    while (!this.#isOver) {
      const now = await committed.offset(OUTPUT, partition, 'latest')
      const end = await all.offset(OUTPUT, partition, 'latest')
      if (now !== stable || now === end) sinceMs = performance.now()
      stable = now
      this.longestMs = Math.max(this.longestMs, performance.now() - sinceMs)
      await sleep(POLL_EVERY_MS)
    }
  }

  async end(): Promise<void> {
    this.#isOver = true
    await this.#ended
  }
}

/** Writes records `from` to `to` of each partition. */
async function write(producer: Producer, from: number, to: number): Promise<void> {
  const records = Array.from({ length: PARTITIONS * (to - from) }, (_, i) => {
    const value = Buffer.from(`${from + Math.floor(i / PARTITIONS)}`)
    return { key: null, value, partition: i % PARTITIONS }
  })
  await producer.send(INPUT, records)
}

async function faultsOf(client: Cluster, partition: number, count: number): Promise<string[]> {
  const found = (await readCommitted(client, OUTPUT, partition)).map(({ value }) => textOf(value))
  const wrong = found.findIndex((value, i) => value !== `${i}`)
  const faults: string[] = []
  if (found.length !== count) faults.push(`${found.length} records, expected ${count}`)
  if (wrong !== -1) faults.push(`record ${wrong} is ${found[wrong]}`)
  return faults.map((fault) => `partition ${partition}: ${fault}`)
}

function parseFlags() {
  const { values } = parseArgs({
    options: {
      kills: { type: 'string', default: '10' },
      records: { type: 'string', default: '100000' },
      seed: { type: 'string' },
      peer: { type: 'string', default: 'odradek' },
    },
  })
  const seed = Number(values.seed ?? Date.now() % 1_000_000)
  const kills = NODES * Number(values.kills)
  return { kills, ofEach: Number(values.records) / PARTITIONS, seed, peer: values.peer as Peer }
}

async function main(): Promise<void> {
  const { kills, ofEach, seed, peer } = parseFlags()
  const classPath = await prepareJava()
  const kafka = peer === 'kafka' ? { kafkaLibs: await prepareKafkaLibs() } : {}
  const group = await ServerGroup.start({ count: NODES, peer, ...kafka })
  print(`seed ${seed}, ${kills} kills, ${group.nodes.map((node) => node.directory).join(' ')}`)
  const client = clientOf(group.bootstrap)
  await makeTopics(client)
  const producer = new Producer(client)
  const copier = new Copier(classPath, group.bootstrap, ofEach)
  print(`the copier's log is ${copier.logFile}`)
  const stillness = new Stillness(client)
  const random = seeded(seed)
  let written = 0
  for (let kill = 1; kill <= kills && !copier.hasEnded; kill++) {
    const next = Math.ceil((ofEach * kill) / kills)
    const load = write(producer, written, next)
    written = next
    await sleep(random(DOWN_MAX_MS))
    const node = group.nodes[kill % NODES]!
    await node.kill()
    await sleep(random(DOWN_MAX_MS))
    await node.start()
    await load
    await waitUntilWhole(client, null, WHOLE_LIMIT_MS)
    if (kill % 10 === 0) print(`${kill} kills`)
  }
  const code = await copier.end()
  await stillness.end()
  const faults = code === 0 ? [] : [`the copier ended with ${code}`]
  for (let partition = 0; partition < PARTITIONS; partition++) {
    faults.push(...(await faultsOf(client, partition, ofEach)))
  }
  const longest = stillness.longestMs.toFixed(0)
  print(`committed readers stood still for ${longest} ms at most`)
  if (stillness.longestMs > STILL_MAX_MS) faults.push(`a transaction was open for ${longest} ms`)
  for (const fault of faults) print(`FAIL ${fault}`)
  await client.close()
  if (faults.length === 0) await group.remove()
  else await group.stop()
  print(faults.length === 0 ? '1 passed, 0 failed' : '0 passed, 1 failed')
  process.exit(faults.length === 0 ? 0 : 1)
}

await main()
