/** odradek topic truncate */
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import { lookUpRanges } from '../../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { deleteBefore } from '../../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printStatus } from '../../output.ts'

interface Options extends SharedOptions {
  readonly partition?: string
  readonly before?: string
  readonly yes?: boolean
}

export function addTruncateCommand(topic: Command): void {
  withSharedOptions(
    topic.command('truncate <name>').description("Delete a topic's records, and keep the topic"),
  )
    .option('-p, --partition <n>', 'Only this partition')
    .option('--before <offset>', 'Only the records before this offset of --partition')
    .option('--yes', 'Do not ask for confirmation')
    .action((name: string, options: Options) => {
      if (options.before !== undefined && options.partition === undefined) {
        throw new UserError('--before needs --partition', EXIT.usage)
      }
      return withCluster(options, (cluster) => truncate(cluster, name, options))
    })
}

/** Deletes what it has shown, and no record that arrives while it waits for the confirmation. */
async function truncate(cluster: Cluster, name: string, options: Options): Promise<void> {
  const requests = remoteRequests(cluster)
  const only = options.partition === undefined ? undefined : int32(options.partition, '--partition')
  const before = options.before === undefined ? undefined : wholeNumber(options.before, '--before')
  const all = await lookUpRanges(requests, name)
  const ranges = all.filter(({ partition }) => only === undefined || partition === only)
  if (ranges.length === 0)
    throw new UserError(`topic ${name} has no partition ${only}`, EXIT.notFound)
  if (before !== undefined && before > ranges[0]!.latest) {
    throw new UserError(`partition ${name}:${only} ends at offset ${ranges[0]!.latest}`, EXIT.usage)
  }
  const cuts = ranges
    .map(({ partition, earliest, latest }) => ({ partition, earliest, offset: before ?? latest }))
    .filter(({ earliest, offset }) => offset > earliest)
  const count = cuts.reduce((sum, { earliest, offset }) => sum + offset - earliest, 0)
  if (count === 0) return printStatus(`topic ${name} has no such records`)
  const what = `up to ${counted(count, 'record')} of ${name}`
  await ask(`delete ${what}?`, options.yes === true)
  for (const { partition, offset } of cuts) await deleteBefore(requests, name, partition, offset)
  printStatus(`deleted ${what}`)
}
