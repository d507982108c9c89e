/**
 * Up to 0.7.0, `sasl.first.users` created ordinary users. They are now super users unless
 * `super.users` is set, so a node whose last run was such a release needs that setting to start.
 */

import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { ANONYMOUS } from '../../base/security/acls.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import { superUsersIn } from '../../kafka/config/security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { type RunMark, readRunMark } from '../../kafka/metadata/identity/run-marks.ts'

/** Returns an error message if a start would promote users that the last run did not. */
export function accessChangesOf(settings: Settings, disk: Disk): string[] {
  const { requiresLogin, authorization } = nodeSecurity(settings)
  if (!requiresLogin || superUsersIn(settings).length > 0) return []
  const firstUsers = [...authorization!.superUsers].filter((one) => one !== ANONYMOUS)
  if (firstUsers.length === 0) return []
  const marks = settings.logDirectories.flatMap((directory) => markIn(disk, directory) ?? [])
  if (marks.length === 0 || marks.some(({ hasSecurityRules }) => hasSecurityRules)) return []
  return [
    'This node last ran 0.7.0 or earlier, and this start would make super users of everyone in ' +
      `sasl.first.users (${firstUsers.join(', ')}). Add super.users=User:NAME on every node, ` +
      'including dedicated controllers. Users who are not listed there need ACLs',
  ]
}

/** Startup reports an unreadable directory later, together with its remedy. */
function markIn(disk: Disk, directory: string): RunMark | undefined {
  try {
    return readRunMark(disk, directory)
  } catch (error) {
    if (error instanceof StorageError) return undefined
    throw error
  }
}
