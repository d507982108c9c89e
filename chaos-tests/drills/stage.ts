/** A stage is a cluster on which several drills run. */
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import { sleep } from '../../tools/rig/processes.ts'
import type { Monitoring } from './monitoring.ts'
import { BOOTSTRAP, IDS, type NodeOptions, type Site } from './site.ts'

export interface Drill {
  readonly name: string
  /** The critical alerts that belong to the incident. */
  readonly critical?: readonly string[]
  run(): Promise<void>
}

export interface Stage {
  /** True if the drills do not disturb each other. Otherwise each gets a new Prometheus. */
  readonly isConcurrent?: boolean
  /** Warnings that would be false in every drill. */
  readonly quiet?: readonly string[]
  /** Starts the nodes, and returns the drills. */
  prepare(site: Site, monitoring: Monitoring): Promise<readonly Drill[]>
}

/** A stall of the test machine must not move the coordinators, which keep the samples. */
export const BUSY_MACHINE = {
  settings: ['broker.session.timeout.ms=9000', 'broker.slow.threshold.ms=0'],
}

export const textTopic = (name: string) => topic(name, { value: string })

export async function startNodes(site: Site, options?: NodeOptions): Promise<Client> {
  await Promise.all(IDS.map((id) => site.start(id, options)))
  return connect({ brokers: BOOTSTRAP, log() {} })
}

/** Keeps writing to each partition of `orders`, with records that need full-sized packets. */
export async function startTraffic(client: Client): Promise<void> {
  const [orders, partitions, value] = [textTopic('orders'), 24, 'x'.repeat(2000)]
  await client.admin.createTopics([{ name: orders.name, partitions }])
  await client.consume(orders, { group: 'shop' }, () => {})
  const write = async (partition: number): Promise<never> => {
    for (;;) {
      await client.send(orders, { value, partition }).catch(() => {})
      await sleep(3000 - (Date.now() % 3000))
    }
  }
  for (let partition = 0; partition < partitions; partition++) void write(partition)
}

/** Leaves a group with an unread record that is an hour old. */
export async function leaveStaleGroup(site: Site, client: Client, name: string): Promise<void> {
  await client.admin.createTopics([{ name, partitions: 1 }])
  await client.send(textTopic(name), { value: 'old', timestampMs: Date.now() - 3_600_000 })
  await site.odradek(`group reset ${name} --topic ${name} --to beginning --yes`)
}
