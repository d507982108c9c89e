/** odradek partition skip-corrupt */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { parseSkipRange, SKIP_RANGES } from '../../config/skip-ranges.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { type Cluster, check } from '../../kafka/client/cluster.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { ask } from '../confirm.ts'
import { printStatus } from '../output.ts'

const TOPIC_RESOURCE = 2
const APPEND = 2

interface SkipOptions extends SharedOptions {
  readonly offsets: string
  readonly yes?: boolean
}

interface TopicPartition {
  readonly topic: string
  readonly index: number
}

export function addSkipCorruptCommand(
  group: Command,
  parse: (text: string) => TopicPartition,
): void {
  withSharedOptions(
    group
      .command('skip-corrupt <partition>')
      .description('Give up corrupt records of TOPIC:INDEX that no replica has intact'),
  )
    .requiredOption('--offsets <first-last>', 'The range that `cluster health` reports')
    .option('--yes', 'Do not ask for confirmation')
    .action((text: string, options: SkipOptions) =>
      withCluster(options, (cluster) => skip(cluster, parse(text), options)),
    )
}

async function skip(
  cluster: Cluster,
  { topic, index }: TopicPartition,
  { offsets, yes }: SkipOptions,
): Promise<void> {
  const value = `${index}:${/^\d+$/.test(offsets) ? `${offsets}-${offsets}` : offsets}`
  if (parseSkipRange(value) === undefined) {
    throw new UserError(`--offsets must be a range such as 240-259, not '${offsets}'`, EXIT.usage)
  }
  const partitions = (await cluster.metadata([topic])).topics[0]?.partitions ?? []
  const partition = partitions.find(({ partitionIndex }) => partitionIndex === index)
  if (partition === undefined) {
    throw new UserError(`Partition ${topic}:${index} does not exist`, EXIT.notFound)
  }
  if (partition.offlineReplicas.length > 0) {
    const offline = partition.offlineReplicas.join(',')
    printStatus(
      `Nothing is dropped until the offline replicas (${offline}) are back, or reassigned away.`,
    )
  }
  const what = `corrupt records at offsets ${offsets} of ${topic}:${index}`
  await ask(`permanently drop the ${what}?`, yes === true)
  const configs = [{ name: SKIP_RANGES, configOperation: APPEND, value }]
  const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: topic, configs }]
  const controller = await cluster.controller()
  const { responses } = await controller.request(
    incrementalAlterConfigs,
    { resources, validateOnly: false },
    cluster.options.timeoutMs,
  )
  for (const { errorCode, errorMessage } of responses) check(errorCode, errorMessage ?? topic)
  printStatus(`Each replica now drops the ${what}, unless it can get an intact copy.`)
  printStatus('Run `odradek cluster health` to see when the partition is readable again.')
}
