/** odradek acl list|allow|deny|delete */
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import {
  type Acl,
  type AclFilter,
  ANY,
  aclWords,
  CLUSTER_NAME,
  EVERYONE,
  isAclHost,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
} from '../../../base/security/acls.ts'
import { ROLE } from '../../../base/security/authorizer.ts'
import { topicNameFault } from '../../../base/wire/topic-names.ts'
import { addAcls, findAcls, removeAcls } from '../../../libraries/client/admin/acls.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printRows, printStatus } from '../../output.ts'
import { superUsersOf } from './super-users.ts'

interface AclOptions extends SharedOptions {
  readonly user?: string[]
  readonly role?: string[]
  readonly everybody?: boolean
  readonly topic?: string[]
  readonly group?: string[]
  readonly transactionalId?: string[]
  readonly cluster?: boolean
  readonly prefix?: boolean
  readonly host?: string
  readonly yes?: boolean
}

export function addAclCommands(program: Command): void {
  const group = program.command('acl').description('List, create or delete ACLs')
  withEntry(
    group.command('list').description('List all ACLs, or those that match the options'),
  ).action((options: AclOptions) =>
    withCluster(options, async (cluster, format) => {
      printAcls(await findAcls(remoteRequests(cluster), filtersOf(options)), format)
    }),
  )
  for (const [name, permission, description] of [
    [
      'allow',
      PERMISSIONS.allow,
      'Allow operations, for example: allow read --user alice --topic orders',
    ],
    ['deny', PERMISSIONS.deny, 'Deny operations; a deny ACL takes precedence over any allow ACL'],
  ] as const) {
    withEntry(group.command(`${name} <operation...>`).description(description)).action(
      (operations: string[], options: AclOptions) =>
        withCluster(options, async (cluster) => {
          const codes = operations.map(operationOf)
          const acls = entriesOf(options).flatMap((entry) =>
            codes.map((operation) => ({ ...entry, operation, permissionType: permission })),
          )
          await addAcls(remoteRequests(cluster), acls)
          printStatus(`created ${acls.length} ${acls.length === 1 ? 'ACL' : 'ACLs'}`)
          if (permission === PERMISSIONS.deny) await warnOfSuperUsers(cluster, options)
        }),
    )
  }
  withEntry(
    group
      .command('delete [operation...]')
      .description('Delete the matching ACLs, both allow and deny'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((operations: string[], options: AclOptions) =>
      withCluster(options, async (cluster, format) => {
        const codes = operations.length === 0 ? [ANY] : operations.map(operationOf)
        const filters = filtersOf(options).flatMap((filter) =>
          codes.map((operation) => ({ ...filter, operation })),
        )
        const found = await findAcls(remoteRequests(cluster), filters)
        if (found.length === 0) throw new UserError('no matching ACL was found', EXIT.notFound)
        printAcls(found, format)
        await ask(`delete ${found.length === 1 ? 'this ACL' : 'these ACLs'}?`, options.yes === true)
        await removeAcls(remoteRequests(cluster), filters)
        printStatus(`deleted ${found.length} ${found.length === 1 ? 'ACL' : 'ACLs'}`)
      }),
    )
}

async function warnOfSuperUsers(cluster: Cluster, options: AclOptions): Promise<void> {
  const superUsers = await superUsersOf(cluster)
  for (const principal of principalsOf(options)) {
    if (superUsers?.has(principal) !== true) continue
    printStatus(`warning: ${principal} is in super.users, so deny ACLs do not apply to it`)
  }
}

function withEntry(command: Command): Command {
  return withSharedOptions(command)
    .option('--user <name...>', 'Users that the ACLs apply to')
    .option('--role <name...>', 'Roles that the ACLs apply to')
    .option('--everybody', 'Use the wildcard principal User:*, which applies to all users')
    .option('--topic <name...>', 'Topics that the ACLs apply to; * is the wildcard')
    .option('--group <name...>', 'Consumer groups that the ACLs apply to')
    .option('--transactional-id <id...>', 'Transactional IDs that the ACLs apply to')
    .option('--cluster', 'Use the cluster resource')
    .option('--prefix', 'Treat resource names as prefixes (pattern type PREFIXED)')
    .option('--host <address>', 'One client IP address, not a host name or a range (default: any)')
}

function principalsOf({ user = [], role = [], everybody }: AclOptions): string[] {
  return [
    ...user.map((name) => `User:${name}`),
    ...role.map((name) => ROLE + name),
    ...(everybody === true ? [EVERYONE] : []),
  ]
}

type Pattern = Pick<Acl, 'resourceType' | 'resourceName' | 'patternType'>

function patternsOf(options: AclOptions): Pattern[] {
  const patternType = options.prefix === true ? PATTERNS.prefixed : PATTERNS.literal
  const named = [
    [RESOURCES.topic, options.topic],
    [RESOURCES.group, options.group],
    [RESOURCES.transactionalId, options.transactionalId],
  ] as const
  const patterns = named.flatMap(([resourceType, names = []]) =>
    names.map((resourceName) => ({ resourceType, resourceName, patternType })),
  )
  if (options.cluster !== true) return patterns
  const cluster = { resourceType: RESOURCES.cluster, resourceName: CLUSTER_NAME }
  return [...patterns, { ...cluster, patternType: PATTERNS.literal }]
}

function entriesOf(options: AclOptions): Omit<Acl, 'operation' | 'permissionType'>[] {
  const principals = principalsOf(options)
  const patterns = patternsOf(options)
  if (principals.length === 0) {
    throw new UserError('specify a principal with --user, --role or --everybody', EXIT.usage)
  }
  if (patterns.length === 0) {
    const message = 'specify a resource with --topic, --group, --transactional-id or --cluster'
    throw new UserError(message, EXIT.usage)
  }
  checkCanMatch(options)
  const host = options.host ?? WILDCARD
  return principals.flatMap((principal) =>
    patterns.map((pattern) => ({ ...pattern, principal, host })),
  )
}

/** Rejects a new ACL that would match nothing. Filters are exempt, so that one can be deleted. */
function checkCanMatch({ host = WILDCARD, topic = [], prefix }: AclOptions): void {
  if (!isAclHost(host)) {
    throw new UserError(
      `--host '${host}' would match no client; specify one IP address, because host names and ` +
        'address ranges are not supported',
      EXIT.usage,
    )
  }
  for (const name of topic) {
    // '.' and '..' are not topic names, but they are prefixes of some.
    const isValid = prefix === true ? /^\.\.?$/.test(name) : name === WILDCARD
    if (isValid || topicNameFault(name) === undefined) continue
    throw new UserError(
      `--topic '${name}' would match no topic; specify a topic name, the start of one with ` +
        "--prefix, or '*' without --prefix",
      EXIT.usage,
    )
  }
}

/** Builds ACL filters from the options. An omitted option matches anything. */
function filtersOf(options: AclOptions): AclFilter[] {
  const principals = principalsOf(options)
  const patterns = patternsOf(options)
  const anything = { resourceType: ANY, resourceName: null, patternType: ANY }
  return (principals.length > 0 ? principals : [null]).flatMap((principal) =>
    (patterns.length > 0 ? patterns : [anything]).map((pattern) => ({
      ...pattern,
      principal,
      host: options.host ?? null,
      operation: ANY,
      permissionType: ANY,
    })),
  )
}

function operationOf(name: string): number {
  const found = Object.entries(OPERATIONS).find(([one]) => isSameWord(one, name))
  if (found !== undefined) return found[1]
  const names = Object.keys(OPERATIONS).join(', ')
  throw new UserError(`unknown operation '${name}'; expected one of ${names}`, EXIT.usage)
}

/** Ignores case and separators, so that `describe-configs` works as it does in Kafka's tool. */
const isSameWord = (one: string, other: string) =>
  one.toLowerCase() === other.toLowerCase().replaceAll(/[-_]/g, '')

function printAcls(acls: readonly Acl[], format: Format): void {
  const sorted = acls
    .map(aclWords)
    .sort((one, other) => (JSON.stringify(one) < JSON.stringify(other) ? -1 : 1))
  printRows(
    sorted,
    [
      { title: 'PRINCIPAL', value: (row) => row.principal },
      { title: 'PERMISSION', value: (row) => row.permission },
      { title: 'OPERATION', value: (row) => row.operation },
      { title: 'RESOURCE TYPE', value: (row) => row.resource },
      { title: 'NAME', value: (row) => row.name + (row.pattern === 'prefixed' ? '...' : '') },
      { title: 'HOST', value: (row) => row.host },
    ],
    format,
  )
}
