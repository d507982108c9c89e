/**
 * odradek role list|add|remove|delete
 *
 * A role is a principal, `Role:NAME`, that has ACLs like any other. A principal that is allowed all
 * operations on the user resource of that name is a member and has the role's permissions.
 */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import {
  type Acl,
  type AclFilter,
  ANY,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
} from '../../../base/security/acls.ts'
import { ROLE } from '../../../base/security/authorizer.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { addAcls, findAcls, removeAcls } from '../../../libraries/client/admin/acls.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printRows, printStatus } from '../../output.ts'

const ALL: AclFilter = {
  resourceType: ANY,
  resourceName: null,
  patternType: ANY,
  principal: null,
  host: null,
  operation: ANY,
  permissionType: ANY,
}

export function addRoleCommands(program: Command): void {
  const group = program
    .command('role')
    .description('Manage roles, which grant the same ACLs to several users')
  addList(group)
  withSharedOptions(
    group.command('add <role> <user...>').description('Add users to a role'),
  ).action((role: string, users: string[], options: SharedOptions) =>
    withCluster(options, async (cluster) => {
      await addAcls(
        remoteRequests(cluster),
        users.map((user) => membership(role, `User:${user}`)),
      )
      printStatus(`added to role ${role}: ${users.join(', ')}`)
      const acls = await findAcls(remoteRequests(cluster), [{ ...ALL, principal: ROLE + role }])
      if (acls.length > 0) return
      printStatus(
        `the role has no ACLs yet; for example: ` +
          `${commandOf('odradek acl allow read', [], ['--role', role, '--topic', 'NAME'])}`,
      )
    }),
  )
  withSharedOptions(
    group.command('remove <role> <user...>').description('Remove users from a role'),
  ).action((role: string, users: string[], options: SharedOptions) =>
    withCluster(options, async (cluster) => {
      const filters = users.map((user) => membership(role, `User:${user}`))
      const found = await findAcls(remoteRequests(cluster), filters)
      const members = new Set(found.map(({ principal }) => principal))
      const removed = users.filter((user) => members.has(`User:${user}`))
      if (found.length > 0) {
        await removeAcls(remoteRequests(cluster), filters)
        printStatus(`removed from role ${role}: ${removed.join(', ')}`)
      }
      const others = users.filter((user) => !members.has(`User:${user}`))
      if (others.length === 0) return
      throw new UserError(`role ${role} has no member named ${others.join(' or ')}`, EXIT.notFound)
    }),
  )
  withSharedOptions(
    group.command('delete <role>').description('Delete a role, including its ACLs and memberships'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((role: string, options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        const members = { ...ALL, resourceType: RESOURCES.user, resourceName: ROLE + role }
        const filters = [{ ...ALL, principal: ROLE + role }, members]
        const found = await findAcls(remoteRequests(cluster), filters)
        if (found.length === 0) throw new UserError(`role ${role} does not exist`, EXIT.notFound)
        await ask(`delete role ${role}?`, options.yes === true)
        await removeAcls(remoteRequests(cluster), filters)
        printStatus(`deleted role ${role}`)
      }),
    )
}

const membership = (role: string, principal: string): Acl => ({
  resourceType: RESOURCES.user,
  resourceName: ROLE + role,
  patternType: PATTERNS.literal,
  principal,
  host: WILDCARD,
  operation: OPERATIONS.all,
  permissionType: PERMISSIONS.allow,
})

function addList(group: Command): void {
  withSharedOptions(group.command('list').description('List roles and their members')).action(
    (options: SharedOptions) =>
      withCluster(options, async (cluster, format) => {
        const acls = await findAcls(remoteRequests(cluster), [ALL])
        const roles = new Map<string, { rights: number; members: string[] }>()
        const roleOf = (principal: string) => {
          const role = roles.getOrInsertComputed(principal, () => ({ rights: 0, members: [] }))
          return role
        }
        for (const { principal, resourceType, resourceName, operation } of acls) {
          if (principal.startsWith(ROLE)) roleOf(principal).rights++
          const isMembership = resourceType === RESOURCES.user && operation === OPERATIONS.all
          if (!isMembership || !resourceName.startsWith(ROLE)) continue
          roleOf(resourceName).members.push(principal.replace(/^User:/, ''))
        }
        const rows = [...roles]
          .map(([principal, role]) => ({ role: principal.slice(ROLE.length), ...role }))
          .sort((one, other) => (one.role < other.role ? -1 : 1))
        printRows(
          rows,
          [
            { title: 'ROLE', value: (row) => row.role },
            { title: 'ACLS', value: (row) => row.rights },
            { title: 'MEMBERS', value: (row) => row.members.sort().join(', ') },
          ],
          format,
        )
      }),
  )
}
