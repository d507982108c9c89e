/**
 * odradek cluster features|finalize: shows the cluster's feature levels, and raises them after an
 * upgrade (KIP-584).
 */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import {
  type FinalizeOptions,
  finalizeFeatures,
  listFeatures,
} from '../../../libraries/client/admin/features.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import {
  EXIT,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { type Format, printRows, printStatus } from '../../output.ts'

const UPDATE_OF = /^([a-z.]+)=(\d+)$/

export function addFeatureCommands(group: Command): void {
  withSharedOptions(
    group
      .command('features')
      .description('Show the finalized and supported levels of each feature'),
  ).action((options: SharedOptions) =>
    withCluster(options, async (cluster, format) => printFeatures(cluster, format)),
  )
  withSharedOptions(
    group
      .command('finalize [feature=level...]')
      .description(
        'Finalize feature levels, such as metadata.version, after upgrading all nodes ' +
          '(default: the highest supported levels)',
      ),
  )
    .option('--dry-run', 'Check that every node supports the levels, without changing them')
    .option('--downgrade', 'Allow a safe downgrade, which loses no metadata')
    .action((words: string[], options: SharedOptions & FinalizeOptions) =>
      withCluster(options, async (cluster) => printStatus(await finalize(cluster, words, options))),
    )
}

/**
 * Updates feature levels. Without arguments, raises every feature to the highest level that the
 * queried node supports. The controller checks that all nodes support it.
 */
export async function finalize(
  cluster: Cluster,
  words: readonly string[],
  options: FinalizeOptions,
): Promise<string> {
  const features = await listFeatures(remoteRequests(cluster))
  const wanted =
    words.length > 0
      ? words.map(levelOf)
      : features.map(({ feature, highest }) => ({ feature, level: highest }))
  const changes = wanted.filter(({ feature, level }) =>
    features.every((one) => one.feature !== feature || one.finalized !== level),
  )
  if (changes.length === 0) return 'nothing to change: these levels are already finalized'
  await finalizeFeatures(remoteRequests(cluster), changes, options)
  const levels = changes.map(({ feature, level }) => `${feature} ${level}`).join(', ')
  return options.dryRun === true ? `would finalize: ${levels}` : `finalized: ${levels}`
}

function levelOf(word: string): { feature: string; level: number } {
  const [, feature, level] = UPDATE_OF.exec(word) ?? []
  if (feature !== undefined) return { feature, level: numberIn(level!, feature, 0, 0x7fff) }
  const message = `expected FEATURE=LEVEL, such as metadata.version=30, not '${word}'`
  throw new UserError(message, EXIT.usage)
}

async function printFeatures(cluster: Cluster, format: Format): Promise<void> {
  printRows(
    await listFeatures(remoteRequests(cluster)),
    [
      { title: 'FEATURE', value: (row) => row.feature },
      { title: 'FINALIZED', value: (row) => row.finalized },
      { title: 'SUPPORTED', value: (row) => `${row.lowest} to ${row.highest}` },
    ],
    format,
  )
}
