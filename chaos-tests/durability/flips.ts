/**
 * Corrupts random bytes in every kind of file of a single node, while it is stopped or running.
 * Every later read must return correct data or an error, the other partitions must be intact, and
 * the node must report any loss in its log or metrics.
 *
 *   node chaos-tests/durability/flips.ts --flips 1000 [--seed S]
 *     [--per-start 8] [--per-log 1]
 */

import { cpSync, rmSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { checkedArgs, whole } from '../../base/testing/flags.ts'
import { produceError, produceFrame, recordBatch } from '../../tools/rig/frames.ts'
import { prepareServer, type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ask, makeTopic } from '../../tools/rig/wire.ts'
import { type Draw, drawFile, flip, kindOf, seeded } from './corruption.ts'
import { readAround, type Stop } from './reading.ts'

const TOPIC = 'flips'
const PARTITIONS = 8
const BATCHES = 240
const PER_BATCH = 10
const VALUE_BYTES = 1000
const READY_LIMIT_MS = 15_000
const CORRUPTION_EVENTS = [
  'coordinator.snapshot_discarded',
  'coordinator.snapshot_store_corrupt',
  'coordinator.snapshot_store_failed',
  'journal.incomplete',
  'journal.unreadable',
  'log.checkpoint_corrupt',
  'log.corrupt_range',
  'log.corrupt_read',
  'log.epochs_rebuilt',
  'log.indexes_rebuilt',
  'log.offline',
  'log.open_failed',
  'log.range_repaired',
  'log.snapshot_corrupt',
  'log.snapshot_incomplete',
  'log.topic_id_corrupt',
  'log.torn_write',
  'log.truncated',
  'log.truncated_fully',
  'metadata.entry_corrupt',
  'metadata.log_corrupt',
  'metadata.log_quarantined',
  'metadata.snapshot_corrupt',
  'metadata.snapshot_deleted',
  'raft.log_truncated',
  'raft.snapshot_corrupt',
  'replica.offline',
  'replica.open_failed',
  'replica.read_failed',
  'replica.repair_failed',
]
/** Matches an error message or log line that reports corruption. */
const EVIDENCE = new RegExp(`^odradek: |"event":"(${CORRUPTION_EVENTS.join('|')})"`, 'm')

interface Flip {
  readonly path: string
  readonly position: number
  /** The partition's directory name, or undefined for a node-level file. */
  readonly owner: string | undefined
}

interface Tally {
  readonly violations: string[]
  failedStarts: number
  rejectedReads: number
  reportingStarts: number
  quietStarts: number
  readonly byKind: Map<string, number>
}

const expectedValue = (partition: number, offset: number): string =>
  `${partition}:${offset}:`.padEnd(VALUE_BYTES, `${(partition * 31 + offset * 7) % 1000} `)

async function fill(port: number): Promise<void> {
  await makeTopic(port, {
    name: TOPIC,
    partitions: PARTITIONS,
    configs: { 'segment.bytes': '1048576' },
  })
  for (let partition = 0; partition < PARTITIONS; partition++) {
    // makeTopic wrote one record of its own: offsets begin at 1.
    for (let batch = 0; batch < BATCHES; batch++) {
      const first = 1 + batch * PER_BATCH
      const values = Array.from({ length: PER_BATCH }, (_, i) =>
        Buffer.from(expectedValue(partition, first + i)),
      )
      const records = recordBatch({
        values,
        producerId: 1000 + partition,
        producerEpoch: 0,
        baseSequence: batch * PER_BATCH,
      })
      const response = await ask(port, produceFrame(TOPIC, partition, records, -1))
      if (response === undefined) throw new Error('no response to Produce')
      const { error, offset } = produceError(response, 0)
      if (error !== 0 || offset !== first)
        throw new Error(`Produce: error ${error}, offset ${offset}`)
    }
  }
}

interface Dose {
  readonly count: number
  /**
   * Maximum number of flips in each partition. The files that belong to no partition get at most
   * one flip in total.
   */
  readonly perLog: number
}

function choose(directory: string, { count, perLog }: Dose, draw: Draw): Flip[] {
  const taken = new Map<string | undefined, number>()
  const flips: Flip[] = []
  for (let tries = 0; flips.length < count && tries < 50 * count; tries++) {
    const path = drawFile(directory, draw)
    const parent = basename(dirname(path))
    const owner = parent.startsWith(`${TOPIC}-`) ? parent : undefined
    const known = taken.get(owner) ?? 0
    if (known >= (owner === undefined ? 1 : perLog)) continue
    const position = flip(path, draw)
    if (position === undefined) continue
    taken.set(owner, known + 1)
    flips.push({ path, position, owner })
  }
  return flips
}

/** Returns true once the node is ready, and false if it exits or does not become ready. */
async function tryStart(server: ServerProcess): Promise<boolean> {
  await server.launch()
  try {
    await Promise.race([
      server.waitUntilReady(),
      sleep(READY_LIMIT_MS).then(() => Promise.reject(new Error('late'))),
    ])
    return true
  } catch (error) {
    if ((error as Error).message !== 'late') return false
    const response = await fetch(`http://127.0.0.1:${server.ports.http}/readyz`)
    process.stdout.write(`not ready: ${(await response.text()).replace(/\s+/g, ' ')}\n`)
    return false
  }
}

interface Outcome {
  readonly violations: string[]
  readonly rejected: number
  readonly missing: number
}

/** Reads a partition to its end, skipping the batches that the node rejects. */
async function readPartition(port: number, partition: number): Promise<Outcome> {
  const violations: string[] = []
  // makeTopic wrote one record of its own.
  const [start, count] = [1, BATCHES * PER_BATCH]
  let found = 0
  const { rejected, stopped } = await readAround(port, {
    topic: TOPIC,
    partition,
    start,
    end: start + count,
    perBatch: PER_BATCH,
    onRecord: ({ offset, value }, expected) => {
      if (offset !== expected) violations.push(`partition ${partition}: a hole at ${expected}`)
      if (value.toString() !== expectedValue(partition, offset)) {
        violations.push(`partition ${partition}: offset ${offset} was served and is wrong`)
      }
      found++
    },
  })
  // A truncated log ends early, which is fine if the high watermark agrees.
  if (stopped !== undefined && !(stopped.reason === 'nothing' && isEnd(stopped))) {
    violations.push(`partition ${partition}: ${stopped.reason} at ${stopped.offset}`)
  }
  return { violations: violations.slice(0, 3), rejected, missing: count - found }
}

const isEnd = ({ offset, highWatermark }: Stop): boolean => offset >= highWatermark

async function found(http: number): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${http}/metrics`)
  let sum = 0
  for (const line of (await response.text()).split('\n')) {
    const isCount = /^odradek_log_(corruptions_total|failed)\b/.test(line)
    if (isCount) sum += Number(line.slice(line.lastIndexOf(' ') + 1))
  }
  return sum
}

/** Starts the node on corrupt files, and checks what it serves and what it reports. */
async function round(deps: {
  readonly server: ServerProcess
  readonly flips: readonly Flip[]
  /** Corrupts more bytes while the node is running. */
  readonly flipMore: () => readonly Flip[]
  readonly tally: Tally
}): Promise<void> {
  const { server, flips, flipMore, tally } = deps
  const where = flips
    .map(({ path, position }) => `${relative(server.dataDirectory, path)}@${position}`)
    .join(' ')
  const violation = (text: string) => tally.violations.push(`${text} (${where})`)
  const logBefore = server.logTail(1_000_000).length
  const hasLogged = () => EVIDENCE.test(server.logTail(1_000_000).slice(logBefore))
  if (!(await tryStart(server))) {
    tally.failedStarts++
    process.stdout.write(`startup failed: ${server.logTail(2).trim().slice(0, 500)}\n`)
    if (flips.every(({ owner }) => owner !== undefined)) violation('the node did not start')
    else if (!hasLogged()) violation('the node did not start and gave no reason')
    return
  }
  const corrupted = new Set(flips.map(({ owner }) => owner))
  const readAll = async () => {
    let lost = 0
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const reading = await readPartition(server.ports.kafka, partition)
      for (const text of reading.violations) violation(text)
      tally.rejectedReads += reading.rejected
      lost += reading.missing
      const mayLack = corrupted.has(`${TOPIC}-${partition}`)
      if (reading.missing > 0 && !mayLack) {
        violation(`partition ${partition} is intact but lacks ${reading.missing} records`)
      }
    }
    return lost
  }
  let missing = await readAll()
  // Repeat on the running node, which has open files and cached indexes.
  const more = flipMore()
  for (const { owner } of more) corrupted.add(owner)
  if (more.length > 0) missing += await readAll()
  if (!server.isRunning) violation('the node exited during the reads')
  const isReported = hasLogged() || (await found(server.ports.http)) > 0
  if (isReported) tally.reportingStarts++
  else tally.quietStarts++
  if (missing > 0 && !isReported)
    violation(`${missing} records are missing and the node reported no corruption`)
}

function parseFlags() {
  const { values } = checkedArgs(
    { flips: whole(1), seed: whole(0), 'per-start': whole(1), 'per-log': whole(1) },
    {
      options: {
        flips: { type: 'string', default: '1000' },
        seed: { type: 'string' },
        'per-start': { type: 'string', default: '8' },
        'per-log': { type: 'string', default: '1' },
      },
    },
  )
  const seed = Number(values.seed ?? Date.now() % 1_000_000)
  const [count, perLog] = [Number(values['per-start']), Number(values['per-log'])]
  return { flips: Number(values.flips), dose: { count, perLog }, seed }
}

async function main(): Promise<void> {
  const flags = parseFlags()
  const print = (line: string) => process.stdout.write(`${line}\n`)
  const server = await prepareServer({ peer: 'odradek', isDamaged: true })
  print(`seed ${flags.seed}, ${flags.flips} flips, ${server.directory}`)
  await server.start()
  await fill(server.ports.kafka)
  // Keep two directories to corrupt: one after kill -9, and one after a clean shutdown.
  const states = [join(server.directory, 'killed'), join(server.directory, 'stopped')]
  await server.kill()
  cpSync(server.dataDirectory, states[0]!, { recursive: true })
  await server.start()
  await server.stop()
  cpSync(server.dataDirectory, states[1]!, { recursive: true })
  const random = seeded(flags.seed)
  const tally: Tally = {
    violations: [],
    failedStarts: 0,
    rejectedReads: 0,
    reportingStarts: 0,
    quietStarts: 0,
    byKind: new Map(),
  }
  let done = 0
  for (let start = 0; done < flags.flips; start++) {
    rmSync(server.dataDirectory, { recursive: true, force: true })
    cpSync(states[start % 2]!, server.dataDirectory, { recursive: true })
    const flips = choose(server.dataDirectory, flags.dose, random)
    for (const { path } of flips) {
      tally.byKind.set(kindOf(path), (tally.byKind.get(kindOf(path)) ?? 0) + 1)
    }
    const flipMore = () => {
      const more = choose(server.dataDirectory, { count: start % 4 < 2 ? 3 : 0, perLog: 1 }, random)
      done += more.length
      return more
    }
    await round({ server, flips, flipMore, tally })
    await server.kill()
    done += flips.length
    if (start % 10 === 9) print(`${done} flips, ${tally.violations.length} violations`)
  }
  for (const [kind, count] of [...tally.byKind].sort()) print(`  ${kind}: ${count}`)
  print(
    `${tally.reportingStarts} startups reported corruption, ${tally.quietStarts} did not, ` +
      `${tally.failedStarts} failed; ${tally.rejectedReads} reads were rejected`,
  )
  for (const violation of tally.violations.slice(0, 40)) print(`FAIL ${violation}`)
  await server.remove()
  const isGood = tally.violations.length === 0
  print(`${isGood ? 1 : 0} passed, ${isGood ? 0 : 1} failed`)
  process.exit(isGood ? 0 : 1)
}

await main()
