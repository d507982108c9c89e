/** The check of a node's security, which `start` and `doctor FILE` share. */
import type { Disk } from '../../base/disk.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { accessChangesOf } from '../../node/migrations/security-switches.ts'

/** Returns the reasons why a node must not start. It changes nothing on the disk. */
export function securityProblems(settings: Settings, disk: Disk): string[] {
  return [...nodeSecurity(settings).violations, ...accessChangesOf(settings, disk)]
}
