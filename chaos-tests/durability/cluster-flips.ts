/**
 * Corrupts random bytes in every kind of file on one of three nodes, while that node is killed,
 * cleanly stopped or running. No node may serve wrong data, no acknowledged record may be lost, and
 * within 30 s the node's logs must again be identical to those of the others.
 *
 *   node chaos-tests/durability/cluster-flips.ts --flips 10000 [--seed S] [--minutes M]
 *
 * The run ends after the given number of flips or minutes, and prints the totals.
 */

import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { checkedArgs, POSITIVE, whole } from '../../base/testing/flags.ts'
import { TOPIC_ALREADY_EXISTS } from '../../base/wire/errors.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { produceError, produceFrame, recordBatch } from '../../tools/rig/frames.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { ask } from '../../tools/rig/wire.ts'
import { type Draw, drawFile, filesOf, flip, kindOf, seeded } from './corruption.ts'
import { readAround } from './reading.ts'

const TOPIC = 'flips'
const PARTITIONS = 6
const BATCHES = 60
const PER_BATCH = 10
const VALUE_BYTES = 4000
const SEGMENT_BYTES = 1_048_576
const REPAIR_LIMIT_MS = 30_000
const WRITE_LIMIT_MS = 30_000
const START_LIMIT_MS = 45_000
/** The state of the node when its files are corrupted. */
const STATES = ['killed', 'stopped', 'running'] as const
/** Expected fetch errors: the node is not the leader, it lags, or there is no leader yet. */
const EXPECTED_ERRORS: ReadonlySet<number> = new Set([1, 3, 5, 6, 9, 74, 75, 76])

interface Flip {
  readonly path: string
  readonly position: number
}

class Tally {
  flips = 0
  rounds = 0
  rejectedReads = 0
  failedStarts = 0
  readonly repairMs: number[] = []
  readonly violations: string[] = []
  readonly byKind = new Map<string, number>()
}

const textOf = (partition: number, number: number): string =>
  `${partition}:${number}:`.padEnd(VALUE_BYTES, `${(partition * 31 + number * 7) % 1000} `)

/** For each partition, maps every acknowledged offset to the number of its record. */
class Acknowledged {
  readonly byOffset = Array.from({ length: PARTITIONS }, () => new Map<number, number>())
  #next = 0

  take(): number {
    return this.#next++
  }
}

class Run {
  readonly #group: ServerGroup
  readonly #cluster: Cluster
  readonly #draw: Draw
  readonly #acked = new Acknowledged()
  readonly tally = new Tally()

  constructor(group: ServerGroup, draw: Draw) {
    this.#group = group
    this.#draw = draw
    const bootstrap = group.nodes.map((node) => node.bootstrap)
    const deps = { network: realNetwork, clock: realClock }
    this.#cluster = new Cluster(deps, { bootstrap, clientId: 'flips', timeoutMs: 20_000 })
  }

  async fill(): Promise<void> {
    const config = { name: 'segment.bytes', value: String(SEGMENT_BYTES) }
    const { topics } = await this.#cluster.askAny(createTopics, () => ({
      topics: [
        {
          name: TOPIC,
          numPartitions: PARTITIONS,
          replicationFactor: 3,
          assignments: [],
          configs: [config],
        },
      ],
      timeoutMs: 20_000,
      validateOnly: false,
    }))
    if (![0, TOPIC_ALREADY_EXISTS].includes(topics[0]?.errorCode ?? -1))
      throw new Error(`failed to create the topic: ${topics[0]?.errorCode}`)
    await waitUntilInSync(this.#cluster, [TOPIC], 30_000)
    for (let batch = 0; batch < BATCHES; batch++) await this.write()
  }

  async close(): Promise<void> {
    await this.#cluster.close()
  }

  /** Produces one batch to each partition with acks=all. */
  async write(): Promise<void> {
    const all = Array.from({ length: PARTITIONS }, (_, partition) => this.#writeTo(partition))
    await Promise.all(all)
  }

  async #writeTo(partition: number): Promise<void> {
    const numbers = Array.from({ length: PER_BATCH }, () => this.#acked.take())
    const values = numbers.map((number) => Buffer.from(textOf(partition, number)))
    const untilMs = performance.now() + WRITE_LIMIT_MS
    for (;;) {
      const port = await this.#leaderPort(partition)
      const frame = produceFrame(TOPIC, partition, recordBatch({ values }), -1)
      const response = port === undefined ? undefined : await ask(port, frame)
      const result = response === undefined ? { error: -1, offset: -1 } : produceError(response, 0)
      if (result.error === 0) {
        const { byOffset } = this.#acked
        for (const [i, number] of numbers.entries())
          byOffset[partition]!.set(result.offset + i, number)
        return
      }
      if (performance.now() > untilMs) {
        this.tally.violations.push(`partition ${partition} is not writable (error ${result.error})`)
        return
      }
      await sleep(50)
    }
  }

  async #leaderPort(partition: number): Promise<number | undefined> {
    try {
      const { topics } = await this.#cluster.metadata([TOPIC])
      const found = topics[0]?.partitions.find((one) => one.partitionIndex === partition)
      return this.#group.nodes[(found?.leaderId ?? 0) - 1]?.ports.kafka
    } catch {
      return undefined
    }
  }

  /** Corrupts one node and waits until it is repaired. */
  async round(number: number, count: number): Promise<void> {
    const node = this.#group.nodes[number % 3]!
    const state = STATES[Math.floor(number / 3) % STATES.length]!
    if (state === 'killed') await node.kill()
    if (state === 'stopped') await node.stop()
    const copy = join(node.directory, 'before')
    const flips = this.#flip(node, count, copy)
    const where = flips.map(({ path, position }) => {
      return `${relative(node.dataDirectory, path)}@${position}`
    })
    const known = this.tally.violations.length
    if (state !== 'running') await this.#start(node, copy)
    const startedMs = performance.now()
    await Promise.all([this.write(), this.#readAll()])
    await this.#waitForRepair(node, startedMs)
    if (state === 'running') {
      // Some corruption is only detected at startup. Repair it before corrupting the next node.
      await node.kill()
      await this.#start(node, copy)
      await this.#waitForRepair(node, performance.now())
    }
    for (const lost of await this.#lost()) this.tally.violations.push(lost)
    for (let i = known; i < this.tally.violations.length; i++) {
      this.tally.violations[i] += ` (node ${(number % 3) + 1} ${state}: ${where.join(' ')})`
    }
    rmSync(copy, { recursive: true, force: true })
    this.tally.rounds++
  }

  #flip(node: ServerProcess, count: number, copy: string): Flip[] {
    const flips: Flip[] = []
    keepNodeFiles(node.dataDirectory, copy)
    for (let tries = 0; flips.length < count && tries < 10 * count; tries++) {
      const path = drawFile(node.dataDirectory, this.#draw)
      // Corrupt identity and quorum files need a manual repair, so pick them rarely and only once.
      const isOfNode = NODE_FILES.test(basename(path))
      if (isOfNode && (this.#draw(8) > 0 || flips.some((one) => one.path === path))) continue
      const position = flip(path, this.#draw)
      if (position === undefined) continue
      flips.push({ path, position })
      const { byKind } = this.tally
      byKind.set(kindOf(path), (byKind.get(kindOf(path)) ?? 0) + 1)
    }
    this.tally.flips += flips.length
    return flips
  }

  /**
   * Starts the node. If the start fails, checks that the node logged the reason, restores its
   * identity and quorum files from `copy`, and starts it again.
   */
  async #start(node: ServerProcess, copy: string): Promise<void> {
    if (await tryStart(node)) return
    await node.kill()
    if (!START_FAILURE.test(node.logTail(20))) {
      this.tally.violations.push(`a node did not start: ${node.logTail(5)}`)
    }
    this.tally.failedStarts++
    process.stdout.write(`startup failed: ${node.logTail(2).trim().slice(0, 300)}\n`)
    restoreNodeFiles(node.dataDirectory, copy)
    if (!(await tryStart(node))) throw new Error(`a node does not start: ${node.logTail(20)}`)
  }

  /** Reads all partitions from every node. */
  async #readAll(): Promise<void> {
    for (const node of this.#group.nodes) {
      const all = Array.from({ length: PARTITIONS }, (_, partition) => this.#read(node, partition))
      await Promise.all(all)
    }
  }

  /** Returns the record numbers by offset as this node serves them, skipping rejected batches. */
  async #read(node: ServerProcess, partition: number): Promise<Map<number, number>> {
    const found = new Map<number, number>()
    const { rejected, stopped } = await readAround(node.ports.kafka, {
      topic: TOPIC,
      partition,
      start: 0,
      end: Math.max(...this.#acked.byOffset[partition]!.keys()) + 1,
      perBatch: PER_BATCH,
      onRecord: ({ offset, value }) => {
        const number = Number(value.toString().split(':')[1])
        const acked = this.#acked.byOffset[partition]!.get(offset)
        const isIntact = value.toString() === textOf(partition, number)
        if (!isIntact || (acked !== undefined && acked !== number)) {
          const of = `node ${this.#group.nodes.indexOf(node) + 1}, partition ${partition}`
          this.tally.violations.push(`wrong bytes were served: ${of}, offset ${offset}`)
        }
        found.set(offset, number)
      },
    })
    this.tally.rejectedReads += rejected
    if (typeof stopped?.reason === 'number') {
      this.tally.rejectedReads++
      if (!EXPECTED_ERRORS.has(stopped.reason)) {
        this.tally.violations.push(`a fetch failed with error code ${stopped.reason}`)
      }
    }
    return found
  }

  /** Waits until the node is in sync and its log files are identical to another node's. */
  async #waitForRepair(node: ServerProcess, sinceMs: number): Promise<void> {
    for (;;) {
      const difference = await this.#difference(node)
      const tookMs = performance.now() - sinceMs
      if (difference === undefined) {
        this.tally.repairMs.push(tookMs)
        return
      }
      if (tookMs > REPAIR_LIMIT_MS) {
        this.tally.violations.push(`not repaired in ${REPAIR_LIMIT_MS} ms: ${difference}`)
        return
      }
      await sleep(200)
      await this.#readAll()
    }
  }

  async #difference(node: ServerProcess): Promise<string | undefined> {
    try {
      await waitUntilInSync(this.#cluster, null, 1000)
    } catch {
      return 'not all replicas are in sync'
    }
    const other = this.#group.nodes.find((one) => one !== node)!
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const own = recordsOf(node, partition)
      const others = recordsOf(other, partition)
      if (own === undefined || others === undefined || !own.equals(others)) {
        return `partition ${partition} differs`
      }
    }
    return undefined
  }

  /** Reports acknowledged records that the current leaders do not have. */
  async #lost(): Promise<string[]> {
    const lost: string[] = []
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const port = await this.#leaderPort(partition)
      const leader = this.#group.nodes.find((one) => one.ports.kafka === port)
      const found = leader === undefined ? undefined : await this.#read(leader, partition)
      let missing = 0
      for (const [offset, number] of this.#acked.byOffset[partition]!) {
        if (found?.get(offset) !== number) missing++
      }
      if (missing > 0)
        lost.push(`${missing} acknowledged records of partition ${partition} are lost`)
    }
    return lost
  }
}

/** Returns the partition's log bytes, or undefined if a repair removed a file meanwhile. */
function recordsOf(node: ServerProcess, partition: number): Buffer | undefined {
  const directory = join(node.dataDirectory, `${TOPIC}-${partition}`)
  try {
    const names = readdirSync(directory).filter((name) => /^\d{20}\.log$/.test(name))
    return Buffer.concat(names.sort().map((name) => readFileSync(join(directory, name))))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Matches the output that explains why a node failed to start or is waiting. */
const START_FAILURE = /^odradek: |peer\.rejected/m
/** The files that hold a node's identity and quorum state. */
const NODE_FILES = /^(meta\.properties|quorum-state|bootstrap\.checkpoint)/

function keepNodeFiles(directory: string, copy: string): void {
  for (const path of filesOf(directory)) {
    if (!NODE_FILES.test(basename(path))) continue
    const target = join(copy, relative(directory, path))
    mkdirSync(dirname(target), { recursive: true })
    copyFileSync(path, target)
  }
}

function restoreNodeFiles(directory: string, copy: string): void {
  for (const path of filesOf(copy)) copyFileSync(path, join(directory, relative(copy, path)))
}

async function tryStart(node: ServerProcess): Promise<boolean> {
  await node.launch()
  try {
    await Promise.race([
      node.waitUntilReady(),
      sleep(START_LIMIT_MS).then(() => Promise.reject(new Error('late'))),
    ])
    return true
  } catch {
    return false
  }
}

async function main(): Promise<void> {
  const { values } = checkedArgs(
    { flips: whole(1), seed: whole(0), minutes: POSITIVE, 'per-round': whole(1) },
    {
      options: {
        flips: { type: 'string', default: '1000' },
        seed: { type: 'string' },
        minutes: { type: 'string', default: 'Infinity' },
        'per-round': { type: 'string', default: '40' },
      },
    },
  )
  const seed = Number(values.seed ?? Date.now() % 1_000_000)
  const endMs = performance.now() + Number(values.minutes) * 60_000
  const print = (line: string) => process.stdout.write(`${line}\n`)
  const properties = { 'log.scrub.bytes.per.second': '50000000', 'log.scrub.interval.ms': '5000' }
  const group = await ServerGroup.start({ peer: 'odradek', isDamaged: true, count: 3, properties })
  const run = new Run(group, seeded(seed))
  const { tally } = run
  try {
    print(`seed ${seed}, at most ${values.flips} flips`)
    await run.fill()
    for (let round = 0; tally.flips < Number(values.flips) && performance.now() < endMs; round++) {
      const known = tally.violations.length
      await run.round(round, Number(values['per-round']))
      for (const violation of tally.violations.slice(known)) print(`FAIL ${violation}`)
      const repairMs = Math.round(tally.repairMs.at(-1) ?? 0)
      print(
        `${tally.flips} flips, ${tally.violations.length} violations, repaired in ${repairMs} ms`,
      )
      if (tally.violations.length > 20) break
    }
  } finally {
    await run.close()
    await group.remove()
  }
  for (const [kind, count] of [...tally.byKind].sort()) print(`  ${kind}: ${count}`)
  const slowestMs = Math.round(Math.max(...tally.repairMs))
  print(
    `${tally.flips} flips in ${tally.rounds} rounds; the slowest repair took ${slowestMs} ms; ` +
      `${tally.rejectedReads} reads and ${tally.failedStarts} startups failed`,
  )
  process.exitCode = tally.violations.length === 0 ? 0 : 1
}

await main()
