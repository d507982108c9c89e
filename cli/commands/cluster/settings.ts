/** odradek cluster settings|alter */
import { type Command, Option } from 'commander'
import { UserError } from '../../../base/errors.ts'
import {
  alterManyConfigs,
  readConfigs,
  readOverrides,
} from '../../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printRows, printStatus } from '../../output.ts'
import { splitSetting } from '../topics/split-setting.ts'

interface Options extends SharedOptions {
  readonly node?: string
  readonly clientMetrics?: string
  readonly config?: string[]
  readonly deleteConfig?: string[]
  readonly yes?: boolean
}

const NODE = ['--node <id>', 'Only the settings of this broker'] as const

const metricsOption = () =>
  new Option(
    '--client-metrics <name>',
    'The settings of this subscription to client metrics',
  ).conflicts('node')

function resourceOf({ node, clientMetrics }: Options) {
  if (clientMetrics !== undefined) return { subscription: clientMetrics }
  return node === undefined ? ('cluster' as const) : { broker: int32(node, '--node') }
}

export function addSettingsCommands(group: Command): void {
  withSharedOptions(group.command('settings').description('List the dynamic broker settings'))
    .option(...NODE)
    .addOption(metricsOption())
    .action((options: Options) =>
      withCluster(options, async (cluster, format) => {
        const [values] = await readOverrides(remoteRequests(cluster), [resourceOf(options)])
        const rows = [...values!].sort().map(([name, value]) => ({ name, value }))
        printRows(
          rows,
          [
            { title: 'NAME', value: ({ name }) => name },
            { title: 'VALUE', value: ({ value }) => value ?? '(hidden)' },
          ],
          format,
        )
      }),
    )
  withSharedOptions(group.command('alter').description('Change broker settings without a restart'))
    .option('-c, --config <key=value...>', 'Settings to add or change')
    .option('-d, --delete-config <key...>', "Settings to reset to the value in the nodes' files")
    .option(...NODE)
    .addOption(metricsOption())
    .option('--yes', 'Do not ask for confirmation if the change can delete records')
    .action((options: Options) => {
      if ((options.config ?? options.deleteConfig) === undefined) {
        throw new UserError('Specify --config or --delete-config', EXIT.usage)
      }
      return withCluster(options, (cluster) => alter(cluster, options))
    })
}

async function alter(cluster: Cluster, options: Options): Promise<void> {
  const requests = remoteRequests(cluster)
  const resource = resourceOf(options)
  const changes = Object.fromEntries<string | null>([
    ...(options.config ?? []).map(splitSetting),
    ...(options.deleteConfig ?? []).map((name) => [name, null] as const),
  ])
  await alterManyConfigs(requests, [[resource, changes]], true)
  if (options.clientMetrics === undefined) {
    const { brokers } = await cluster.metadata([])
    const broker = options.node === undefined ? brokers[0]!.nodeId : int32(options.node, '--node')
    const present = await readConfigs(requests, { broker })
    const { clusterDeletionBy } = await import('../topics/deletion-preview.ts')
    const values = new Map([...present].map(([name, { value }]) => [name, value]))
    const deletions = clusterDeletionBy(values, changes)
    for (const line of deletions) printStatus(`warning: ${line}`)
    if (deletions.length > 0) await ask('let the topics delete records?', options.yes === true)
  }
  await alterManyConfigs(requests, [[resource, changes]])
  printStatus('altered the settings')
}
