/** odradek quota list|set|delete */
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { alterQuotas, listQuotas } from '../../../libraries/client/admin/quotas.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { QuotaEntity } from '../../../libraries/client/admin/types.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { plainValue } from '../../../libraries/client/options/setting-units.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { type Format, printRows, printStatus } from '../../output.ts'

interface EntityOptions extends SharedOptions {
  readonly user?: string
  readonly clientId?: string
  readonly address?: string
  readonly defaultUser?: boolean
  readonly defaultClientId?: boolean
  readonly defaultAddress?: boolean
}

export function addQuotaCommands(program: Command): void {
  const group = program.command('quota').description('List, set or delete client quotas')
  withSharedOptions(group.command('list').description('List client quotas')).action(
    (options: SharedOptions) => withCluster(options, list),
  )
  const set = group
    .command('set <limit=value...>')
    .description(
      'Set quotas for a user, client ID or IP address, for example producer_byte_rate=1000000',
    )
  withEntity(set).action((limits: string[], options: EntityOptions) =>
    withCluster(options, async (cluster) => {
      const changes = Object.fromEntries(limits.map(limitOf))
      await alterQuotas(remoteRequests(cluster), entityOf(options), changes)
      printStatus('updated the quota')
    }),
  )
  const remove = group
    .command('delete [limit...]')
    .description(
      'Delete the named quotas of a user, client ID or IP address (default: all of them)',
    )
  withEntity(remove).action((limits: string[], options: EntityOptions) =>
    withCluster(options, async (cluster) => {
      const entity = entityOf(options)
      const names = limits.length > 0 ? limits : await limitsOf(cluster, entity)
      if (names.length === 0) throw new UserError('no matching quota was found', EXIT.notFound)
      const changes = Object.fromEntries(names.map((name) => [name, null]))
      await alterQuotas(remoteRequests(cluster), entity, changes)
      printStatus(`deleted: ${names.join(', ')}`)
    }),
  )
}

function withEntity(command: Command): Command {
  return withSharedOptions(command)
    .option('--user <name>', 'User that the quota applies to')
    .option('--client-id <id>', 'Client ID that the quota applies to; can be combined with a user')
    .option('--address <ip>', 'Client IP address that the quota applies to')
    .option('--default-user', 'Select the default quota for users that have none of their own')
    .option(
      '--default-client-id',
      'Select the default quota for client IDs that have none of their own',
    )
    .option(
      '--default-address',
      'Select the default quota for IP addresses that have none of their own',
    )
}

function entityOf(options: EntityOptions): QuotaEntity {
  const nameOf = (flag: string, name: string | undefined, isDefault = false) => {
    if (name === undefined || !isDefault) return isDefault ? null : name
    throw new UserError(`--${flag} and --default-${flag} cannot be used together`, EXIT.usage)
  }
  const entity = {
    user: nameOf('user', options.user, options.defaultUser),
    clientId: nameOf('client-id', options.clientId, options.defaultClientId),
    ip: nameOf('address', options.address, options.defaultAddress),
  }
  if (Object.values(entity).some((name) => name !== undefined)) return entity
  const message = 'specify --user, --client-id, --address or one of the --default-* options'
  throw new UserError(message, EXIT.usage)
}

function limitOf(text: string): [name: string, value: number] {
  const at = text.indexOf('=')
  const value = Number(plainValue(text.slice(0, at), text.slice(at + 1)))
  if (at < 1 || text.length === at + 1 || Number.isNaN(value)) {
    const message = `expected a quota such as producer_byte_rate=1000000, not '${text}'`
    throw new UserError(message, EXIT.usage)
  }
  return [text.slice(0, at), value]
}

async function limitsOf(cluster: Cluster, entity: QuotaEntity): Promise<string[]> {
  const quotas = await listQuotas(remoteRequests(cluster), entity)
  return quotas.flatMap(({ limits }) => Object.keys(limits))
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const shown = (name: string | null | undefined) => (name === null ? '(default)' : name)
  const rows = (await listQuotas(remoteRequests(cluster))).flatMap(({ entity, limits }) => {
    const [user, clientId, address] = [entity.user, entity.clientId, entity.ip].map(shown)
    return Object.entries(limits).map(([limit, value]) => ({
      user,
      clientId,
      address,
      limit,
      value,
    }))
  })
  const sorted = rows.sort((one, other) => (JSON.stringify(one) < JSON.stringify(other) ? -1 : 1))
  printRows(
    sorted,
    [
      { title: 'USER', value: (row) => row.user ?? '' },
      { title: 'CLIENT ID', value: (row) => row.clientId ?? '' },
      { title: 'ADDRESS', value: (row) => row.address ?? '' },
      { title: 'QUOTA', value: (row) => row.limit },
      { title: 'VALUE', value: (row) => row.value },
    ],
    format,
  )
}
