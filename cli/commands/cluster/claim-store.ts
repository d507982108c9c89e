/** odradek cluster claim-store */
import type { Command } from 'commander'
import { claimStore } from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printStatus } from '../../output.ts'

export function addClaimStoreCommand(group: Command): void {
  withSharedOptions(group.command('claim-store'))
    .description('Accept a replaced object store, or resume deletion after another writer has gone')
    .option('--yes', 'Do not ask for confirmation')
    .action((options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        printStatus(
          'warning: never run this on a copy of a cluster whose original still needs the same ' +
            'store, because the copy would delete objects that the original needs',
        )
        await ask(
          'make this cluster the only owner of its data in the store?',
          options.yes === true,
        )
        await claimStore(remoteRequests(cluster))
        printStatus(
          'claimed the store; `odradek cluster health` reports if another cluster writes again',
        )
      }),
    )
}
