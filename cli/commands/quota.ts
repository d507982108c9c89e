/** odradek quota list|set|delete */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { type Cluster, check } from '../../client/cluster.ts'
import { describeClientQuotas } from '../../kafka/api/48-describe-client-quotas.ts'
import {
  type AlterQuotasRequest,
  alterClientQuotas,
} from '../../kafka/api/49-alter-client-quotas.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { type Format, printRows, printStatus } from '../output.ts'

interface EntityOptions extends SharedOptions {
  readonly user?: string
  readonly clientId?: string
  readonly address?: string
  readonly defaultUser?: boolean
  readonly defaultClientId?: boolean
  readonly defaultAddress?: boolean
}

type Entity = AlterQuotasRequest['entries'][number]['entity']
type Op = AlterQuotasRequest['entries'][number]['ops'][number]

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
      await alter(cluster, entityOf(options), limits.map(limitOf))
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
      const ops = names.map((key) => ({ key, value: 0, remove: true }))
      await alter(cluster, entity, ops)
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

function entityOf(options: EntityOptions): Entity {
  const named = [
    ['user', options.user, options.defaultUser],
    ['client-id', options.clientId, options.defaultClientId],
    ['ip', options.address, options.defaultAddress],
  ] as const
  const entity = named.flatMap(([entityType, name, isDefault]) => {
    if (name !== undefined && isDefault === true) {
      const flag = entityType === 'ip' ? 'address' : entityType
      throw new UserError(`--${flag} and --default-${flag} cannot be used together`, EXIT.usage)
    }
    if (name === undefined && isDefault !== true) return []
    return [{ entityType, entityName: name ?? null }]
  })
  if (entity.length > 0) return entity
  const message = 'specify --user, --client-id, --address or one of the --default-* options'
  throw new UserError(message, EXIT.usage)
}

function limitOf(text: string): Op {
  const at = text.indexOf('=')
  const value = Number(text.slice(at + 1))
  if (at < 1 || text.length === at + 1 || Number.isNaN(value)) {
    const message = `expected a quota such as producer_byte_rate=1000000, not '${text}'`
    throw new UserError(message, EXIT.usage)
  }
  return { key: text.slice(0, at), value, remove: false }
}

async function alter(cluster: Cluster, entity: Entity, ops: Op[]): Promise<void> {
  const request = { entries: [{ entity, ops }], validateOnly: false }
  const response = await cluster.request(undefined, alterClientQuotas, request)
  for (const { errorCode, errorMessage } of response.entries)
    check(errorCode, errorMessage ?? 'quota')
}

async function limitsOf(cluster: Cluster, entity: Entity): Promise<string[]> {
  const components = [...entity].map(({ entityType, entityName }) => {
    return { entityType, matchType: entityName === null ? 1 : 0, match: entityName }
  })
  const response = await cluster.request(undefined, describeClientQuotas, {
    components,
    strict: true,
  })
  check(response.errorCode, response.errorMessage ?? 'quotas')
  return [...(response.entries ?? [])].flatMap(({ values }) => [...values].map(({ key }) => key))
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const response = await cluster.request(undefined, describeClientQuotas, {
    components: [],
    strict: false,
  })
  check(response.errorCode, response.errorMessage ?? 'quotas')
  const rows = [...(response.entries ?? [])].flatMap(({ entity, values }) => {
    const names = Object.fromEntries(
      [...entity].map(({ entityType, entityName }) => [entityType, entityName ?? '(default)']),
    )
    const { user, 'client-id': clientId, ip: address } = names
    return [...values].map(({ key: limit, value }) => ({ user, clientId, address, limit, value }))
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
