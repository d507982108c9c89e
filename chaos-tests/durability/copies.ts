/**
 * Tests exactly-once semantics on real processes. A program using Kafka's Java client copies
 * records in transactions while three nodes are repeatedly killed with SIGKILL. Every record must
 * be copied once and in order, and the last stable offset must never stall for long.
 *
 *   node chaos-tests/durability/copies.ts --kills 10 --records 100000 [--seed S]
 */

import { spawn } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { checkedArgs, oneOf, whole } from '../../base/testing/flags.ts'
import { NONE, TOPIC_ALREADY_EXISTS } from '../../base/wire/errors.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { clientOf, readCommitted, textOf } from '../../tools/rig/java-program.ts'
import { type Peer, sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { prepareJava, prepareKafkaLibs } from '../../tools/rig/toolchains.ts'
import { seeded } from './corruption.ts'

const INPUT = 'copies-in'
const OUTPUT = 'copies-out'
const PARTITIONS = 4
const TRANSACTION = 750
const NODES = 3
const DOWN_MAX_MS = 2000
const POLL_EVERY_MS = 100
const STALL_MAX_MS = 10_000
const SYNC_TIMEOUT_MS = 60_000
/** Time allowed for the copier to finish after the last kill. */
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
  const response = await client.askAny(createTopics, () => body)
  const errors = response.topics.map(({ errorCode }) => errorCode)
  // The cluster is new, so a topic exists only if an earlier attempt of this request created it.
  if (errors.some((code) => code !== NONE && code !== TOPIC_ALREADY_EXISTS)) {
    throw new Error(`failed to create the topics: ${errors}`)
  }
}

/** Runs the Java program that copies the records. */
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

/** Measures the longest time that the last stable offset stalled below the high watermark. */
class StallWatcher {
  longestMs = 0
  #isOver = false
  readonly #ended: Promise<unknown>

  constructor(client: Cluster) {
    this.#ended = Promise.all(
      Array.from({ length: PARTITIONS }, (_, partition) => this.#watch(client, partition)),
    )
  }

  async #watch(client: Cluster, partition: number): Promise<void> {
    const all = new Fetcher(client, { startAt: 'earliest', retryTimeoutMs: SYNC_TIMEOUT_MS })
    const committed = new Fetcher(client, {
      startAt: 'earliest',
      retryTimeoutMs: SYNC_TIMEOUT_MS,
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

/** Produces the records numbered `from` up to `to` in each partition. */
async function write(producer: Producer, from: number, to: number): Promise<void> {
  const records = Array.from({ length: PARTITIONS * (to - from) }, (_, i) => {
    const value = Buffer.from(`${from + Math.floor(i / PARTITIONS)}`)
    return { key: null, value, partition: i % PARTITIONS }
  })
  await producer.send(INPUT, records)
}

async function violationsOf(client: Cluster, partition: number, count: number): Promise<string[]> {
  const found = (await readCommitted(client, OUTPUT, partition)).map(({ value }) => textOf(value))
  const wrong = found.findIndex((value, i) => value !== `${i}`)
  const violations: string[] = []
  if (found.length !== count) violations.push(`${found.length} records, expected ${count}`)
  if (wrong !== -1) violations.push(`record ${wrong} is ${found[wrong]}`)
  return violations.map((violation) => `partition ${partition}: ${violation}`)
}

function parseFlags() {
  const { values } = checkedArgs(
    {
      kills: whole(1),
      records: whole(PARTITIONS),
      seed: whole(0),
      peer: oneOf(['odradek', 'kafka']),
    },
    {
      options: {
        kills: { type: 'string', default: '10' },
        records: { type: 'string', default: '100000' },
        seed: { type: 'string' },
        peer: { type: 'string', default: 'odradek' },
      },
    },
  )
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
  const stalls = new StallWatcher(client)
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
    await waitUntilInSync(client, null, SYNC_TIMEOUT_MS)
    if (kill % 10 === 0) print(`${kill} kills`)
  }
  const code = await copier.end()
  await stalls.end()
  const violations = code === 0 ? [] : [`the copier exited with code ${code}`]
  for (let partition = 0; partition < PARTITIONS; partition++) {
    violations.push(...(await violationsOf(client, partition, ofEach)))
  }
  const longest = stalls.longestMs.toFixed(0)
  print(`the last stable offset stalled for at most ${longest} ms`)
  if (stalls.longestMs > STALL_MAX_MS) violations.push(`a transaction was open for ${longest} ms`)
  for (const violation of violations) print(`FAIL ${violation}`)
  await client.close()
  if (violations.length === 0) await group.remove()
  else await group.stop()
  print(violations.length === 0 ? '1 passed, 0 failed' : '0 passed, 1 failed')
  process.exit(violations.length === 0 ? 0 : 1)
}

await main()
