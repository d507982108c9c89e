/**
 * Records acknowledged per second by a share group on three nodes, with three replicas. Four of
 * Kafka's Java share consumers, with default settings, drain a backlog of 100-byte records from six
 * partitions. A record counts once the broker has confirmed its acknowledgement.
 */
import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { JAVA } from '../../rig/jdk.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareJava } from '../../rig/toolchains.ts'
import {
  alternating,
  type BenchmarkContext,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { cpuSecondsOf } from '../harness/measure.ts'
import { FRESH_WARM_SECONDS, usageOf, warmUp } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'jobs'
const PARTITIONS = 6
const CONSUMERS = 4
const VALUE_BYTES = 100
const BACKLOG_RECORDS = 1_000_000
const STEP_LIMIT_MS = 180_000

async function prepare({ target, seconds }: BenchmarkContext): Promise<Prepared> {
  const classPath = await prepareJava()
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  const pids = group.nodes.map((node) => node.pid)
  const jvm = ['-Xmx512M', '-XX:+UseSerialGC', '-Dlog4j2.level=OFF', '-cp', classPath, 'ShareLoad']
  const load = [group.bootstrap, TOPIC, PARTITIONS, CONSUMERS, VALUE_BYTES].map(String)
  try {
    await makeReplicatedTopic(group, TOPIC, { partitions: PARTITIONS, configs: {}, isSpread: true })
  } catch (error) {
    await group.remove()
    throw error
  }
  const child = spawn(JAVA, [...jvm, ...load], { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const step = async (command: string) => {
    const timer = setTimeout(() => child.kill('SIGKILL'), STEP_LIMIT_MS)
    child.stdin.write(`${command}\n`)
    const { done } = await lines.next().finally(() => clearTimeout(timer))
    if (done === true)
      throw new Error(`the share consumers failed or timed out during '${command}'`)
  }
  /** Fills and drains the topic until `forSeconds` have passed. Only the draining is measured. */
  const run = async (forSeconds: number): Promise<Results> => {
    const total = { records: 0, seconds: 0, cpuSeconds: 0 }
    const untilMs = performance.now() + forSeconds * 1000
    do {
      await step(`fill ${BACKLOG_RECORDS}`)
      const [cpuBefore, beganMs] = [cpuSecondsOf(pids), performance.now()]
      await step('drain')
      total.seconds += (performance.now() - beganMs) / 1000
      total.cpuSeconds += cpuSecondsOf(pids) - cpuBefore
      total.records += BACKLOG_RECORDS
    } while (performance.now() < untilMs)
    return {
      'records/s': total.records / total.seconds,
      'CPU µs/record': (1e6 * total.cpuSeconds) / total.records,
    }
  }
  const close = async () => {
    child.kill('SIGKILL')
    await group.remove()
  }
  try {
    await warmUp(usageOf(pids), FRESH_WARM_SECONDS[target.options.peer], run)
  } catch (error) {
    await close()
    throw error
  }
  return { measure: () => run(seconds), close }
}

export const SHARE_GROUP_BENCHMARK = alternating({ name: 'share-acks', prepare })
