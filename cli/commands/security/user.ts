/** odradek user list|add|delete */

import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { realRandom } from '../../../base/real/random.ts'
import { ANONYMOUS, RESERVED_NAME } from '../../../base/security/acls.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { decodeText } from '../../../base/text.ts'
import { SECURITY_DISABLED } from '../../../base/wire/errors.ts'
import { EVERY_ACL } from '../../../kafka/cluster-file/state.ts'
import { findAcls } from '../../../libraries/client/admin/acls.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { deleteUser, listUsers, setPassword } from '../../../libraries/client/admin/users.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { hasCode } from '../../../libraries/client/errors.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, print, printRows, printStatus } from '../../output.ts'
import { superUsersOf } from './super-users.ts'

const PASSWORD_BYTES = 18

export function addUserCommands(program: Command): void {
  const group = program.command('user').description('Manage the SCRAM credentials of SASL users')
  withSharedOptions(
    group.command('list').description('List users and their SCRAM mechanisms'),
  ).action((options: SharedOptions) => withCluster(options, list))
  withSharedOptions(
    group
      .command('add <name>')
      .description('Create a user or replace its password, and print the generated password'),
  )
    .option(
      '--password-stdin',
      'Read the password from the first line of standard input instead of generating one',
    )
    .action((name: string, options: SharedOptions & { passwordStdin?: boolean }) => {
      if (`User:${name}` === ANONYMOUS) throw new UserError(RESERVED_NAME, EXIT.usage)
      return withCluster(options, (cluster, format) =>
        add(cluster, name, options.passwordStdin === true, format),
      )
    })
  withSharedOptions(
    group
      .command('delete <name>')
      .description(
        'Delete the credentials of a user and close its connections; its ACLs and roles remain',
      ),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((name: string, options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        const warning = deletionWarning(name, await namesOf(cluster), await superUsersOf(cluster))
        if (warning !== undefined) printStatus(`warning: ${warning}`)
        await ask(`delete user ${name}?`, options.yes === true)
        await deleteUser(remoteRequests(cluster), name)
        printStatus(`deleted user ${name}; its connections are closed within seconds`)
        printStatus(
          `its ACLs and roles remain; to revoke them, run ` +
            `\`${commandOf('odradek acl delete', [], ['--user', name])}\``,
        )
      }),
    )
}

export const OPEN_WARNING =
  'warning: this cluster enforces no ACLs. While it has users, a production node ' +
  'restarts only if it is secured or declared open; see docs/operate/authorization.md'

async function enforcesAcls(cluster: Cluster): Promise<boolean> {
  return findAcls(remoteRequests(cluster), [{ ...EVERY_ACL, principal: ANONYMOUS }]).then(
    () => true,
    (error: unknown) => !hasCode(error, [SECURITY_DISABLED]),
  )
}

async function namesOf(cluster: Cluster): Promise<string[]> {
  return (await listUsers(remoteRequests(cluster))).map(({ name }) => name)
}

/** Returns a warning if deleting one of the SCRAM `users` may lock the administrators out. */
export function deletionWarning(
  name: string,
  users: readonly string[],
  superUsers: ReadonlySet<string> | undefined,
): string | undefined {
  if (!users.includes(name)) return undefined
  const others = users.filter((user) => user !== name)
  const isSuper = (user: string) => superUsers?.has(`User:${user}`) === true
  if (isSuper(name) && !others.some(isSuper)) {
    return (
      `${name} is the only super user with SCRAM credentials; without it, you may be unable to ` +
      'manage users and ACLs until you change super.users and restart the nodes'
    )
  }
  if (others.length === 0) {
    return `${name} is the only user; without it, no client can authenticate with SCRAM`
  }
  if (superUsers !== undefined) return undefined
  return `cannot read super.users to check whether ${name} is the only super user`
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const rows = (await listUsers(remoteRequests(cluster))).map(({ name, mechanisms }) => {
    return { name, mechanisms: mechanisms.map(({ mechanism }) => mechanism).join(', ') }
  })
  printRows(
    rows,
    [
      { title: 'NAME', value: (row) => row.name },
      { title: 'MECHANISMS', value: (row) => row.mechanisms },
    ],
    format,
  )
}

async function add(
  cluster: Cluster,
  name: string,
  isGiven: boolean,
  format: Format,
): Promise<void> {
  const password = isGiven
    ? givenPassword()
    : realRandom.bytes(PASSWORD_BYTES).toString('base64url')
  await setPassword(remoteRequests(cluster), realRandom, name, password)
  if (!(await enforcesAcls(cluster))) printStatus(OPEN_WARNING)
  printStatus(`user ${name} can now authenticate${isGiven ? '' : ' with this password:'}`)
  if (format !== 'text' && format !== 'wide')
    printRows([isGiven ? { name } : { name, password }], [], format)
  else if (!isGiven) print(password)
}

function givenPassword(): string {
  const [password = ''] = decodeText(readFileSync(0), 'standard input').split(/\r*(?:\n|$)/)
  if (password !== '') return password
  throw new UserError('--password-stdin: the first line of standard input is empty', EXIT.usage)
}
