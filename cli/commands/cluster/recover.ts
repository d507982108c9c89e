/** odradek cluster recover FILE: restarts the quorum from one node after most voters are lost. */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { realClock } from '../../../base/real/clock.ts'
import { RealDisk } from '../../../base/real/disk.ts'
import { realLogger } from '../../../base/real/logger.ts'
import { realRandom } from '../../../base/real/random.ts'
import { rejectForeignDirectories } from '../../../kafka/metadata/identity/foreign-directories.ts'
import {
  checkOwners,
  lockMetadataDirectory,
  readMetaProperties,
} from '../../../kafka/metadata/identity/meta-properties.ts'
import {
  findMetadataLog,
  readStored,
  type Stored,
} from '../../../kafka/metadata/identity/metadata-location.ts'
import { forceQuorum } from '../../../kafka/metadata/quorum/forced-quorum.ts'
import { formatRanges } from '../../../kafka/metadata/quorum/repair/merge.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { commandConfigOption, int32 } from '../../client/session.ts'
import { printStatus } from '../../output.ts'
import { type LaunchOptions, settingsOfNode, withLaunchOptions } from '../../server/launch.ts'
import { withStorageHint } from '../../server/storage-errors.ts'
import { expectQuorumLost } from './running-quorum.ts'

interface RecoverOptions extends LaunchOptions {
  readonly acceptLoss?: boolean
  readonly lost?: string
  readonly commandConfig?: string
}

export function addRecoverCommand(group: Command): void {
  withLaunchOptions(group.command('recover <file>'))
    .description(
      'Recover from the permanent loss of a majority of voters. The node that <file> ' +
        'configures must be stopped, and becomes the only voter',
    )
    .option(
      '--accept-loss',
      'Accept the loss of metadata changes that this node has not replicated',
    )
    .option(
      '--lost <nodes>',
      'IDs of nodes whose disks are lost, comma-separated; leader elections do not wait ' +
        'for them',
    )
    .addOption(commandConfigOption())
    .action(async (file: string, options: RecoverOptions) => {
      try {
        await recover(file, options)
      } catch (error) {
        throw withStorageHint(error)
      }
    })
}

async function recover(file: string, options: RecoverOptions): Promise<void> {
  const settings = settingsOfNode(file, options)
  const { nodeId, logDirectories, metadataDirectory: wanted } = settings
  const disk = new RealDisk()
  const directories = [...new Set([...logDirectories, wanted])].filter((one) => disk.exists(one))
  rejectForeignDirectories(disk, directories)
  checkOwners(disk, directories, { nodeId })
  using locks = new DisposableStack()
  for (const directory of directories) {
    locks.adopt(await lockMetadataDirectory(disk, directory, []), (lock) => lock?.release())
  }
  const deps = {
    disk,
    clock: realClock,
    logger: realLogger({ level: 'error' }),
    probe: new LogProbe(),
    maybe: () => false,
  }
  const topicIds = () => new Set<string>()
  const directory = await findMetadataLog({
    ...deps,
    nodeId,
    directories,
    wanted,
    topicIds,
  })
  const meta = readMetaProperties(disk, directory)
  if (meta === undefined) {
    throw new UserError(`${directory} contains no metadata to recover from`)
  }
  const stored = await readStored({ ...deps, directory })
  const silent = await expectQuorumLost(
    { settings, ...meta, clusterId: meta.clusterId ?? stored.image.clusterId, stored },
    options.commandConfig,
  )
  if (silent.length > 0) {
    printStatus(
      `warning: these voters did not respond: ${silent.join(', ')}. If they are only out of ` +
        'reach, the cluster needs no recovery; check on their machines that they are lost',
    )
  }
  if (options.acceptLoss !== true) {
    if (stored.lost.length > 0) printStatus(describeLost(stored.lost))
    throw new UserError(lossOf(nodeId, stored))
  }
  const { votersBefore, endOffset, awaitedIds, lost, isSalvaged } = await forceQuorum({
    ...deps,
    random: realRandom,
    directory,
    nodeId,
    directoryId: meta.directoryId,
    ...(options.lost !== undefined && { lostIds: parseNodes(options.lost) }),
  })
  printStatus(`node ${nodeId} is now the only voter; previous voters: ${votersBefore.join(', ')}`)
  printStatus(`its metadata log ends at offset ${endOffset}; any later changes are lost`)
  if (lost.length > 0) printStatus(describeLost(lost))
  if (awaitedIds.length > 0) {
    printStatus(`partition leaders are elected once these nodes are running too: ${awaitedIds}`)
  }
  if (!votersBefore.includes(nodeId)) {
    printStatus('it was not a voter before, so set process.roles=broker,controller on it,')
    printStatus('and add it to controller.quorum.voters on all nodes')
  }
  printStatus(isSalvaged ? NEXT_STEPS_AFTER_CORRUPTION : NEXT_STEPS)
}

const NEXT_STEPS = `next steps:
  1. start this node
  2. start each other voter with an empty directory, listing only this node and itself in
     controller.quorum.voters
  3. run \`odradek cluster add-voter NODE\` for each of them`

const NEXT_STEPS_AFTER_CORRUPTION = `next steps:
  1. start all nodes with their directories as they are
  2. run \`odradek cluster add-voter NODE\` for each former voter`

const lossOf = (nodeId: number, { term, endOffset }: Stored): string =>
  `the metadata log of node ${nodeId} ends at offset ${endOffset} in epoch ${term}. Recover from ` +
  'the surviving node with the highest epoch, then the highest offset. It would become the only ' +
  'voter, and changes to topics, leaders and settings that it has not replicated would be lost. ' +
  'If a majority of voters have permanently lost their disks, confirm with --accept-loss'

const describeLost = (lost: Stored['lost']): string =>
  `metadata offsets ${formatRanges(lost)} are corrupt or missing on this node; recovery skips ` +
  'their changes and the later changes that depend on them'

function parseNodes(text: string): number[] {
  return text.split(',').map((one) => int32(one.trim(), 'a node ID'))
}
