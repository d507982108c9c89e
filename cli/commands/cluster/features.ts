/**
 * odradek cluster features|finalize: shows the cluster's feature levels, and raises them after an
 * upgrade (KIP-584).
 */
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import {
  SAFE_DOWNGRADE,
  UPGRADE,
  updateFeatures,
} from '../../../base/wire/messages/57-update-features.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import {
  EXIT,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { type Format, printRows, printStatus } from '../../output.ts'

export interface Feature {
  readonly feature: string
  /** The finalized level, or 0 if the feature is disabled. */
  readonly finalized: number
  /** The range of levels that the queried node supports. */
  readonly lowest: number
  readonly highest: number
}

export interface FinalizeOptions {
  readonly dryRun?: boolean
  readonly downgrade?: boolean
}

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

export async function featuresOf(cluster: Cluster): Promise<Feature[]> {
  const software = { clientSoftwareName: 'odradek-cli', clientSoftwareVersion: '0' }
  const response = await cluster.request(undefined, apiVersions, software)
  check(response.errorCode, 'features')
  const levels = new Map(response.finalizedFeatures.map((one) => [one.name, one.maxVersionLevel]))
  return response.supportedFeatures.map(({ name, minVersion, maxVersion }) => ({
    feature: name,
    finalized: levels.get(name) ?? 0,
    lowest: minVersion,
    highest: maxVersion,
  }))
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
  const features = await featuresOf(cluster)
  const wanted =
    words.length > 0
      ? words.map(levelOf)
      : features.map(({ feature, highest }) => ({ feature, level: highest }))
  const changes = wanted.filter(({ feature, level }) =>
    features.every((one) => one.feature !== feature || one.finalized !== level),
  )
  if (changes.length === 0) return 'nothing to change: these levels are already finalized'
  const response = await cluster.request(undefined, updateFeatures, {
    timeoutMs: cluster.options.timeoutMs,
    featureUpdates: changes.map(({ feature, level }) => ({
      feature,
      maxVersionLevel: level,
      upgradeType: options.downgrade === true ? SAFE_DOWNGRADE : UPGRADE,
    })),
    validateOnly: options.dryRun === true,
  })
  check(response.errorCode, response.errorMessage ?? 'finalize')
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
    await featuresOf(cluster),
    [
      { title: 'FEATURE', value: (row) => row.feature },
      { title: 'FINALIZED', value: (row) => row.finalized },
      { title: 'SUPPORTED', value: (row) => `${row.lowest} to ${row.highest}` },
    ],
    format,
  )
}
