/**
 * Measures how long a Java consumer that joins a group of 10 on 100 partitions waits for its first
 * records, with the consumer protocol (KIP-848) and each broker's default settings.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { JAVA } from '../../rig/jdk.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareJava } from '../../rig/toolchains.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const JOINS = 7

type Join = Record<'recordsMs' | 'assignedMs' | 'gapMs' | 'moved', number>

export async function groupJoinBenchmark({ target, faults }: BenchmarkContext): Promise<Results> {
  const classPath = await prepareJava()
  const group = await ServerGroup.start({ ...target.options, count: 1, readyTimeoutMs: 180_000 })
  try {
    const flags = ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', classPath]
    const env = { ...process.env, INTEROP_BOOTSTRAP: group.nodes[0]!.bootstrap }
    const command = [...flags, 'JoinLatency', String(faults ?? JOINS)]
    const { stdout } = await promisify(execFile)(JAVA, command, { env })
    const lines = stdout.split('\n').filter((line) => line.startsWith('{'))
    const joins = lines.map((line): Join => JSON.parse(line))
    const sorted = (name: keyof Join) => joins.map((join) => join[name]).sort((a, b) => a - b)
    const middle = joins.length >> 1
    return {
      'first records ms': sorted('recordsMs')[middle]!,
      'worst first records ms': sorted('recordsMs').at(-1)!,
      'all partitions ms': sorted('assignedMs')[middle]!,
      'longest gap elsewhere ms': sorted('gapMs').at(-1)!,
      'partitions moved': sorted('moved').at(-1)!,
    }
  } finally {
    await group.remove()
  }
}
