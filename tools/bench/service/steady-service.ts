/**
 * Measures a steady service on three nodes: alone, in the half minute after many idle partitions
 * were created, and beside those. Each system has the machine to itself, because Kafka's idle
 * partitions would take CPU time from the other one.
 */
import { connect } from '../../../libraries/client/client.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { DeliveryClient } from '../clients/delivery-client.ts'
import { type BenchmarkContext, labeled, type Results } from '../harness/benchmark.ts'
import { stepEnvironmentOf, stepsBetween } from '../harness/steps.ts'
import { warmUpServers } from '../harness/warm-up.ts'

export const SERVICE = { partitions: 12, producers: 2, lingerMs: 5, groups: 1, members: 1 }
export const RECORDS_PER_SECOND = 1000
/** This is long enough to include the work that a node does once a minute. */
export const SERVICE_SECONDS = 65

const AFTER_CREATION_SECONDS = 30
const SCRAPE_INTERVAL_MS = 15_000
const IDLE_TOPICS = 100
const PARTITIONS_PER_TOPIC = 100

async function createIdleTopics(group: ServerGroup, count: number): Promise<void> {
  const names = Array.from({ length: count }, (_, at) => `idle-${at}`)
  const client = await connect({ brokers: group.bootstrap })
  await client.admin
    .createTopics(names, { partitions: PARTITIONS_PER_TOPIC })
    .finally(() => client.close())
}

/** Scrapes the nodes in turn, as Prometheus does. The returned function throws if one failed. */
function startScraping({ nodes }: ServerGroup): () => void {
  let count = 0
  let failure: unknown
  const scrape = async () => {
    const { ports } = nodes[count++ % nodes.length]!
    const response = await fetch(`http://127.0.0.1:${ports.http}/metrics`)
    await response.arrayBuffer()
    if (!response.ok) throw new Error(`a scrape failed with status ${response.status}`)
  }
  const timer = setInterval(() => {
    scrape().catch((error: unknown) => {
      failure ??= error
    })
  }, SCRAPE_INTERVAL_MS / nodes.length)
  return () => {
    clearInterval(timer)
    if (failure !== undefined) throw failure
  }
}

async function measure(
  context: BenchmarkContext,
  group: ServerGroup,
  client: DeliveryClient,
): Promise<Results> {
  const { isShort, target } = context
  const isScraped = target.options.peer === 'odradek'
  const directories = group.nodes.map(({ directory }) => directory)
  const serve = async (seconds: number): Promise<Results> => {
    const fromMs = Date.now()
    const stopScraping = isScraped ? startScraping(group) : undefined
    const results = await client.send(RECORDS_PER_SECOND, seconds).finally(stopScraping)
    return { ...results, ...(isScraped && stepsBetween(directories, fromMs)) }
  }
  const pids = group.nodes.map(({ pid }) => pid)
  await warmUpServers(context, pids, serve)
  const alone = await serve(isShort ? 1 : SERVICE_SECONDS)
  await createIdleTopics(group, isShort ? 1 : IDLE_TOPICS)
  const afterCreation = await serve(isShort ? 1 : AFTER_CREATION_SECONDS)
  const beside = await serve(isShort ? 1 : SERVICE_SECONDS)
  return {
    ...labeled('alone', alone),
    ...labeled('after the creation', afterCreation),
    ...labeled('beside idle partitions', beside),
    'p99 beside idle partitions / alone': beside['p99 ms']! / alone['p99 ms']!,
  }
}

export async function steadyServiceBenchmark(context: BenchmarkContext): Promise<Results> {
  const { options } = context.target
  const probe = options.peer === 'odradek' && { environmentOf: stepEnvironmentOf }
  const group = await ServerGroup.start({ ...options, ...probe, count: 3 })
  try {
    const client = await DeliveryClient.start(group, 'service', SERVICE)
    return await measure(context, group, client).finally(() => client.close())
  } finally {
    await Promise.all(group.nodes.map((node) => node.kill()))
    await group.remove()
  }
}
