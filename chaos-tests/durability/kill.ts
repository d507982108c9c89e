/**
 * Tests durability on real processes. A node is repeatedly killed with SIGKILL and restarted while
 * idempotent producers write with acks=all. At the end, every acknowledged record must be present
 * exactly once, in order, at its acknowledged offset.
 *
 *   node chaos-tests/durability/kill.ts --kills 100 [--client raw|confluent] [--seed S]
 */

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkedArgs, oneOf, whole } from '../../base/testing/flags.ts'
import { fetchFrame, parseFetchResponse, recordValues } from '../../tools/rig/frames.ts'
import {
  type Peer,
  type ServerProcess,
  sleep,
  startServer,
  temporaryDirectory,
} from '../../tools/rig/processes.ts'
import { COMPAT_SOURCES, prepareKafkaLibs, preparePython } from '../../tools/rig/toolchains.ts'
import { ask, makeTopic } from '../../tools/rig/wire.ts'
import { IdempotentProducer } from '../cluster/idempotent-producer.ts'

const TOPIC = 'durable'
const PARTITIONS = 4
const UP_MIN_MS = 30
const UP_MAX_MS = 400
const DRAIN_LIMIT_MS = 60_000

/** Acknowledged offsets by partition and record number. */
type Acked = number[][]

interface LoadOfRecords {
  /** Stops the load and returns the acknowledged offsets. */
  finish(): Promise<Acked>
}

/** A seeded random generator, so that the kill times of a run can be reproduced. */
function seeded(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return state / 2 ** 32
  }
}

async function startRawLoad(server: ServerProcess): Promise<LoadOfRecords> {
  const producers = Array.from(
    { length: PARTITIONS },
    (_, partition) => new IdempotentProducer(server.ports.kafka, TOPIC, partition),
  )
  for (const producer of producers) await producer.start()
  return {
    finish: async () => {
      for (const producer of producers) producer.stop()
      const ends = Promise.all(producers.map((producer) => producer.ended))
      const late = sleep(DRAIN_LIMIT_MS).then(() => {
        throw new Error('the producers did not drain in time')
      })
      await Promise.race([ends, late])
      const failures = producers.flatMap((producer) => producer.failure ?? [])
      if (failures.length > 0) throw new Error(failures.join('\n'))
      return producers.map((producer) => producer.ackedOffsets)
    },
  }
}

/**
 * Produces with librdkafka from a Python process, which saves the acknowledged offsets to a file.
 */
async function startConfluentLoad(server: ServerProcess): Promise<LoadOfRecords> {
  const python = await preparePython()
  const file = join(temporaryDirectory('acked'), 'acked.json')
  const script = join(COMPAT_SOURCES, 'python/confluent_load.py')
  const scriptArguments = [script, server.bootstrap, TOPIC, `${PARTITIONS}`, file]
  const child = spawn(python, scriptArguments, { stdio: ['ignore', 'inherit', 'inherit'] })
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve))
  return {
    finish: async () => {
      child.kill('SIGTERM')
      const code = await ended
      if (code !== 0) throw new Error(`the producer exited with code ${code}`)
      return JSON.parse(readFileSync(file, 'utf8')) as Acked
    },
  }
}

/** Every value of a partition in order, as [offset, value]. */
async function readPartition(port: number, partition: number): Promise<[number, string][]> {
  const { frame, offsetPosition } = fetchFrame(TOPIC, partition, 1024 * 1024)
  const found: [number, string][] = []
  for (let offset = 0; ;) {
    frame.writeBigInt64BE(BigInt(offset), offsetPosition)
    const response = await ask(port, frame)
    if (response === undefined) throw new Error('no response to Fetch')
    const { error, highWatermark, recordBytes, recordsPosition } = parseFetchResponse(response, 0)
    if (error !== 0) throw new Error(`a fetch at ${offset} failed with error code ${error}`)
    const end = recordsPosition + recordBytes
    for (const record of recordValues(response, recordsPosition, end)) {
      if (record.offset < offset) continue
      found.push([record.offset, record.value.toString()])
      offset = record.offset + 1
    }
    if (offset >= highWatermark) return found
  }
}

/** Reports records that are lost, duplicated, out of order, or not at their acknowledged offset. */
function compare(partition: number, acked: number[], found: [number, string][]): string[] {
  const violations: string[] = []
  const numbers = found.filter(([, value]) => value.startsWith(`${partition}:`))
  numbers.forEach(([offset, value], i) => {
    const number = Number(value.slice(value.indexOf(':') + 1))
    if (number !== i) violations.push(`at offset ${offset} is ${value}, expected number ${i}`)
    const ackedOffset = acked[number] ?? -1
    if (ackedOffset >= 0 && ackedOffset !== offset) {
      violations.push(`${value} is at offset ${offset}, acknowledged at ${ackedOffset}`)
    }
  })
  if (numbers.length < acked.length) {
    violations.push(`${acked.length} acknowledged, ${numbers.length} found`)
  }
  return violations.slice(0, 5).map((violation) => `partition ${partition}: ${violation}`)
}

function parseFlags() {
  const { values } = checkedArgs(
    {
      kills: whole(1),
      client: oneOf(['raw', 'confluent']),
      seed: whole(0),
      peer: oneOf(['odradek', 'kafka']),
    },
    {
      options: {
        kills: { type: 'string', default: '100' },
        client: { type: 'string', default: 'raw' },
        seed: { type: 'string' },
        peer: { type: 'string', default: 'odradek' },
      },
    },
  )
  const seed = Number(values.seed ?? Date.now() % 1_000_000)
  return { ...values, kills: Number(values.kills), seed, peer: values.peer as Peer }
}

async function main(): Promise<void> {
  const flags = parseFlags()
  const libs = flags.peer === 'kafka' ? { kafkaLibs: await prepareKafkaLibs() } : {}
  const server = await startServer({ peer: flags.peer, ...libs })
  const print = (line: string) => process.stdout.write(`${line}\n`)
  print(`seed ${flags.seed}, ${flags.kills} kills, ${server.directory}`)
  await makeTopic(server.ports.kafka, { name: TOPIC, partitions: PARTITIONS })
  const random = seeded(flags.seed)
  const load = await (flags.client === 'confluent' ? startConfluentLoad : startRawLoad)(server)
  const startsMs: number[] = []
  for (let kill = 1; kill <= flags.kills; kill++) {
    await sleep(UP_MIN_MS + random() * (UP_MAX_MS - UP_MIN_MS))
    await server.kill()
    const begin = performance.now()
    await server.start()
    startsMs.push(performance.now() - begin)
    if (kill % 10 === 0) print(`${kill} kills`)
  }
  await sleep(UP_MAX_MS)
  const acked = await load.finish()
  const violations: string[] = []
  let count = 0
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const found = await readPartition(server.ports.kafka, partition)
    violations.push(...compare(partition, acked[partition]!, found))
    count += acked[partition]!.length
  }
  startsMs.sort((a, b) => a - b)
  const median = startsMs[startsMs.length >> 1] ?? 0
  print(`${count} records acknowledged; start after a kill: median ${median.toFixed(0)} ms`)
  for (const violation of violations) print(`FAIL ${violation}`)
  if (violations.length === 0) await server.remove()
  else await server.stop()
  print(`${violations.length === 0 ? 1 : 0} passed, ${violations.length === 0 ? 0 : 1} failed`)
  process.exit(violations.length === 0 ? 0 : 1)
}

await main()
