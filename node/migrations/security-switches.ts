/**
 * Up to 0.7.0, ACLs and the HTTP login had switches of their own. The same file can mean other
 * access today than it did then, so a node whose last run was such a release starts only after its
 * operator has written a line that acknowledges the change.
 */

import { isLoopbackHost } from '../../base/address.ts'
import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { ANONYMOUS } from '../../base/security/acls.ts'
import { nodeSecurity, UPGRADE_GUIDE } from '../../kafka/config/node-security.ts'
import { superUsersIn } from '../../kafka/config/security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { type RunMark, readRunMark } from '../../kafka/metadata/identity/run-marks.ts'

const marksOf = (settings: Settings, disk: Disk): RunMark[] =>
  settings.logDirectories.flatMap((directory) => markIn(disk, directory) ?? [])

const upgradeChanges = (settings: Settings): string[] =>
  [listenerChanges, userChanges, httpChanges].flatMap((changesOf) => changesOf(settings))

/** Returns what would stop an upgrade with this file, if its data is not here to decide that. */
export function uncheckedAccessChanges(settings: Settings, disk: Disk): string[] {
  if (marksOf(settings, disk).length > 0) return []
  const known = accessChangesOf(settings, disk)
  return upgradeChanges(settings)
    .filter((change) => !known.includes(change))
    .map((change) => `The node's data is not here. If it last ran 0.7.0, it stops: ${change}`)
}

/** Returns true if the node's last run was a release with the switches. */
export function isSecurityUpgrade(settings: Settings, disk: Disk): boolean {
  const marks = marksOf(settings, disk)
  return marks.length > 0 && !marks.some(({ hasSecurityRules }) => hasSecurityRules)
}

/** Returns the ways in which a start would give clients less or more than the last run did. */
export function accessChangesOf(settings: Settings, disk: Disk): string[] {
  if (isSecurityUpgrade(settings, disk)) return upgradeChanges(settings)
  // A dedicated controller and a replaced disk have no mark, but the switches show the file's age.
  return hadAcls(settings) && loginOf(settings) !== undefined ? userChanges(settings) : []
}

const hadAcls = (settings: Settings): boolean =>
  settings.text('authorizer.class.name').trim() !== ''

const loginOf = (settings: Settings): boolean | undefined => settings.origin.removed?.['http.login']

function listenerChanges(settings: Settings): string[] {
  if (settings.isSet('listeners')) return []
  return [
    'From this release on, a node without listeners accepts only local clients. Add ' +
      'listeners=PLAINTEXT://127.0.0.1:9092 for that, or listeners=PLAINTEXT://:9092 to keep ' +
      'accepting clients from other machines',
  ]
}

function userChanges(settings: Settings): string[] {
  const { requiresLogin, authorization } = nodeSecurity(settings)
  if (!requiresLogin || superUsersIn(settings).length > 0) return []
  const firstUsers = [...authorization!.superUsers].filter((one) => one !== ANONYMOUS)
  // Without any administrator, `nodeSecurity` already asks for this line.
  if (firstUsers.length === 0) return []
  if (hadAcls(settings)) {
    return [
      'From this release on, the users in sasl.first.users are super users unless super.users is ' +
        `set, so ACLs would no longer restrict ${firstUsers.join(', ')}. Add ` +
        'super.users=User:NAME, and list only your administrators there',
    ]
  }
  return [
    'From this release on, clients that authenticate have only the permissions that ACLs grant ' +
      `them. Add super.users=${firstUsers[0]}, and list there, separated by semicolons, every ` +
      'user that must keep working until it has ACLs. The previous release accepts that line ' +
      'only with the authorizer (docs/operate/upgrade.md#roll-back)',
  ]
}

function httpChanges(settings: Settings): string[] {
  const { requiresLogin, authorization, httpTls, peers } = nodeSecurity(settings)
  const address = settings.httpAddress
  if (address === undefined || authorization === undefined) return []
  const login = loginOf(settings)
  if (!requiresLogin) {
    if (authorization.superUsers.has(ANONYMOUS) || login !== undefined) return []
    return [
      'From this release on, ACLs also apply to the metrics and to HTTP requests from this ' +
        `machine. Check that they let ${ANONYMOUS} describe the cluster, its topics and its ` +
        `groups (${UPGRADE_GUIDE}), and add http.login=false to confirm it`,
    ]
  }
  const isLocal = isLoopbackHost(address.host)
  // `super.users` without an authorizer had no effect, so such a file was written for the rules.
  const isOldFile = hadAcls(settings) || superUsersIn(settings).length === 0
  const lines = login !== true && isOldFile ? ['http.login=true'] : []
  // Beyond loopback, a login without `http.tls` meant plaintext, which is no longer served.
  if (!settings.isSet('http.tls') && !(login === true && isLocal)) {
    // A node with peers must get a certificate anyway.
    const needsNone = httpTls === 'none' && peers === 'nobody' && isLocal
    lines.push(needsNone ? 'http.tls=none, which serves only this machine' : 'http.tls=node')
  }
  if (lines.length === 0) return []
  return [
    'From this release on, HTTP needs a login, also for the metrics, and TLS from other ' +
      `machines. Prepare Prometheus and your scripts for that, and add ${lines.join(' and ')}`,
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
