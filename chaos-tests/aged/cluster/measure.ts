/** Measures an operation on an aged cluster, beside a KafkaJS producer that must carry on. */
import { readFileSync } from 'node:fs'
import kafkajs from 'kafkajs'
import { sleep } from '../../../tools/rig/processes.ts'
import type { AgedCluster } from './generator.ts'
import type { Figures, Operation } from './operations.ts'
import { usageOf } from './usage.ts'

const SEND_INTERVAL_MS = 20

/** Counts the log lines of all nodes that match. */
export function countLines({ group }: AgedCluster, pattern: RegExp): number {
  const lines = group.nodes.flatMap(({ logFile }) => readFileSync(logFile, 'utf8').split('\n'))
  return lines.filter((line) => pattern.test(line)).length
}

/** The figures are those of node 1, which leads all aged partitions. Rejects if a send fails. */
export async function measure(cluster: AgedCluster, operation: Operation): Promise<Figures> {
  const [node] = cluster.group.nodes
  const brokers = cluster.group.bootstrap.split(',')
  const retry = { retries: 100, maxRetryTime: 500 }
  const kafka = new kafkajs.Kafka({ brokers, retry, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  const send = () => producer.send({ topic: 'live', messages: [{ value: 'live' }] })
  let isOver = false
  let sendMs = 0
  const produce = async (): Promise<void> => {
    while (!isOver) {
      const startedMs = performance.now()
      await send()
      sendMs = Math.max(sendMs, performance.now() - startedMs)
      await sleep(SEND_INTERVAL_MS)
    }
  }
  try {
    await producer.connect()
    await send()
    const { pid } = node!
    const before = await usageOf(node!)
    const startedMs = performance.now()
    const running = operation.run(cluster).finally(() => {
      isOver = true
    })
    const [figures] = await Promise.all([running, produce()])
    const after = await usageOf(node!)
    const { topics } = await cluster.client.metadata(Object.keys(cluster.topics))
    return {
      ...figures,
      s: (performance.now() - startedMs) / 1000,
      'block ms': after.blockMs,
      'longest send ms': sendMs,
      'peak resident MB': after.peakResidentBytes / 1e6,
      'read MB': (after.readBytes - (node!.pid === pid ? before.readBytes : 0)) / 1e6,
      descriptors: after.descriptors,
      'lost leaderships': topics
        .flatMap((one) => one.partitions)
        .filter((one) => one.leaderId !== 1).length,
    }
  } finally {
    await producer.disconnect()
  }
}
