/**
 * Up to 0.7.0, ACLs and the HTTP login had switches of their own. A file without them means less
 * access today than it did then, so a node whose last run was such a release starts only after its
 * operator has written a line that acknowledges the change.
 */

import { isLoopbackHost } from '../../base/address.ts'
import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { ANONYMOUS } from '../../base/security/acls.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { type RunMark, readRunMark } from '../../kafka/metadata/identity/run-marks.ts'

/** Returns the ways in which a start would lock out clients that the last run served. */
export function lockoutsOf(settings: Settings, disk: Disk): string[] {
  const { requiresLogin, authorization, httpTls } = nodeSecurity(settings)
  if (!requiresLogin) return []
  const marks = settings.logDirectories.flatMap((directory) => markIn(disk, directory) ?? [])
  if (marks.length === 0 || marks.some(({ hasSecurityRules }) => hasSecurityRules)) return []
  const lockouts: string[] = []
  const hadAcls = settings.text('authorizer.class.name').trim() !== ''
  // Without any administrator, `nodeSecurity` already asks for this line.
  const [first] = [...authorization!.superUsers].filter((one) => one !== ANONYMOUS)
  if (!hadAcls && !settings.isSet('super.users') && first !== undefined) {
    lockouts.push(
      'From this release on, clients that authenticate have only the permissions that ACLs grant ' +
        `them. Add super.users=${first}, and list there, separated by semicolons, every user ` +
        'that must keep working until it has ACLs',
    )
  }
  const address = settings.httpAddress
  // Beyond loopback, a login without `http.tls` meant plaintext, which is no longer served.
  const hadLogin = settings.origin.removed?.['http.login'] === true
  const isUnchanged = address === undefined || (hadLogin && isLoopbackHost(address.host))
  if (!isUnchanged && !settings.isSet('http.tls')) {
    lockouts.push(
      'From this release on, HTTP needs a login, also for the metrics, and TLS from other ' +
        `machines. Prepare Prometheus and your scripts for that, and add http.tls=${httpTls}`,
    )
  }
  return lockouts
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
