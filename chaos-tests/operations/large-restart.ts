/**
 * Measures the restart of a node with a lot of data. One of three nodes is killed with SIGKILL
 * under full write load, stays down while writes continue, and is restarted. Prints the time from
 * process start until it is live, ready and fully in sync. Also prints the CPU time until it is
 * ready, which is more reliable on a busy machine.
 *
 *   node chaos-tests/operations/large-restart.ts [--gigabytes 10] [--restarts 3]
 */

import { readFileSync, rmSync } from 'node:fs'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { checkedArgs, POSITIVE, whole } from '../../base/testing/flags.ts'
import { until } from '../../base/testing/until.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { produceError, produceFrame, recordBatch, sampleValues } from '../../tools/rig/frames.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { ask } from '../../tools/rig/wire.ts'

const TOPIC = 'large'
const PARTITIONS = 12
const REPLICAS = 3
const VALUES = 9
const VALUE_BYTES = 100_000
const LIMIT_MS = 120_000
const DOWN_MS = 2000
/** Interval between batches to each partition while a node is down. */
const SLOW_MS = 1000
const POLL_MS = 20
const TICK_MS = 10
const READY_GOAL_MS = 5000
const IN_SYNC_GOAL_MS = 15_000

const print = (line: string): void => {
  process.stdout.write(`${line}\n`)
}

/** Produces to all partitions concurrently, and retries failed batches on the current leader. */
class Writer {
  bytes = 0
  pauseMs = 0
  readonly #group: ServerGroup
  readonly #cluster: Cluster
  readonly #batch = recordBatch({ values: sampleValues(VALUES, VALUE_BYTES) })
  #isOver = false
  #ended: Promise<unknown> = Promise.resolve()

  constructor(group: ServerGroup, cluster: Cluster) {
    this.#group = group
    this.#cluster = cluster
  }

  start(): void {
    const all = Array.from({ length: PARTITIONS }, (_, partition) => this.#run(partition))
    this.#ended = Promise.all(all)
  }

  stop(): Promise<unknown> {
    this.#isOver = true
    return this.#ended
  }

  async #run(partition: number): Promise<void> {
    const frame = produceFrame(TOPIC, partition, this.#batch, -1)
    while (!this.#isOver) {
      const [leader] = (await this.#leaders()).slice(partition)
      const node = this.#group.nodes[(leader ?? 0) - 1]
      const response = node === undefined ? undefined : await ask(node.ports.kafka, frame)
      if (response !== undefined && produceError(response, 0).error === 0) {
        this.bytes += this.#batch.length
        await sleep(this.pauseMs)
      } else await sleep(POLL_MS)
    }
  }

  async #leaders(): Promise<number[]> {
    return await this.#cluster.leaders(TOPIC).catch(() => [])
  }
}

async function statusOf(node: ServerProcess, path: string): Promise<number> {
  try {
    const response = await fetch(`http://127.0.0.1:${node.ports.http}${path}`)
    await response.arrayBuffer()
    return response.status
  } catch {
    return 0
  }
}

/** Returns the time from `sinceMs` until the HTTP endpoint responds with 200. */
async function timeUntilOk(node: ServerProcess, path: string, sinceMs: number): Promise<number> {
  const isOk = async () => (await statusOf(node, path)) === 200
  await until(`${path} returns 200`, isOk, { timeoutMs: LIMIT_MS, intervalMs: POLL_MS })
  return Math.round(performance.now() - sinceMs)
}

/** Returns the CPU time that a process has used. Linux only. */
function cpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS
}

interface Times {
  readonly cpuMs: number
  readonly liveMs: number
  readonly readyMs: number
  readonly inSyncMs: number
}

async function restart(node: ServerProcess, cluster: Cluster, writer: Writer): Promise<Times> {
  await waitUntilInSync(cluster, null, LIMIT_MS)
  writer.pauseMs = 0
  await sleep(DOWN_MS)
  await node.kill()
  writer.pauseMs = SLOW_MS
  await sleep(DOWN_MS)
  const beganMs = performance.now()
  await node.launch()
  const liveMs = await timeUntilOk(node, '/livez', beganMs)
  const readyMs = await timeUntilOk(node, '/readyz', beganMs)
  const computedMs = cpuMs(node.pid)
  await waitUntilInSync(cluster, null, LIMIT_MS)
  return {
    cpuMs: computedMs,
    liveMs,
    readyMs,
    inSyncMs: Math.round(performance.now() - beganMs),
  }
}

async function fill(cluster: Cluster, writer: Writer, gigabytes: number): Promise<void> {
  const topic = { name: TOPIC, numPartitions: PARTITIONS, replicationFactor: REPLICAS }
  const request = { topics: [{ ...topic, assignments: [], configs: [] }] }
  const rest = { timeoutMs: LIMIT_MS, validateOnly: false }
  await cluster.request(undefined, createTopics, { ...request, ...rest }, LIMIT_MS)
  await waitUntilInSync(cluster, [TOPIC], LIMIT_MS)
  writer.start()
  for (let reportedGb = 1; writer.bytes < gigabytes * 1e9; await sleep(POLL_MS)) {
    if (writer.bytes < reportedGb * 1e9) continue
    print(`${reportedGb} GB`)
    reportedGb++
  }
}

/** Removes the large data directories on exit, even after a signal. The nodes are killed first. */
function removeAtTheEnd(group: ServerGroup): void {
  process.on('exit', () => {
    for (const { directory } of group.nodes) rmSync(directory, { recursive: true, force: true })
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130))
}

async function main(): Promise<void> {
  const { values } = checkedArgs(
    { gigabytes: POSITIVE, restarts: whole(1) },
    {
      options: {
        gigabytes: { type: 'string', default: '10' },
        restarts: { type: 'string', default: '3' },
      },
    },
  )
  const gigabytes = Number(values.gigabytes)
  const group = await ServerGroup.start({ peer: 'odradek', count: 3 })
  removeAtTheEnd(group)
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const deps = { network: realNetwork, clock: realClock }
  const cluster = new Cluster(deps, { bootstrap, clientId: 'large', timeoutMs: LIMIT_MS })
  const writer = new Writer(group, cluster)
  let failed = 0
  try {
    await fill(cluster, writer, gigabytes)
    for (let i = 0; i < Number(values.restarts); i++) {
      const node = group.nodes[i % group.nodes.length]!
      const { cpuMs, liveMs, readyMs, inSyncMs } = await restart(node, cluster, writer)
      const isGood = readyMs < READY_GOAL_MS && inSyncMs < IN_SYNC_GOAL_MS
      if (!isGood) failed++
      print(
        `${isGood ? '' : 'FAIL '}node ${node.options.properties?.['node.id']}, ` +
          `${(writer.bytes / 1e9).toFixed(1)} GB: live after ${liveMs} ms, ` +
          `ready after ${readyMs} ms (${cpuMs} ms of CPU), all in sync after ${inSyncMs} ms`,
      )
    }
    await writer.stop()
  } finally {
    await cluster.close()
    await Promise.all(group.nodes.map((node) => node.kill()))
    await group.remove()
  }
  print(`${Number(values.restarts) - failed} passed, ${failed} failed`)
  process.exit(failed === 0 ? 0 : 1)
}

await main()
