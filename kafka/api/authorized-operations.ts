/**
 * The bit fields of authorized operations (KIP-430): bit n stands for the operation with code n.
 * Without ACLs, every client may perform all operations that the resource type supports.
 */
import { CLUSTER_NAME, OPERATIONS, type Operation } from '../../base/security/acls.ts'
import type { ClientPermissions } from '../client-permissions.ts'

/** The value when the client did not request authorized operations. */
export const NOT_REQUESTED = -2147483648

const SUPPORTED = {
  topic: [
    'read',
    'write',
    'create',
    'delete',
    'alter',
    'describe',
    'describeConfigs',
    'alterConfigs',
  ],
  group: ['read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
  cluster: [
    'create',
    'alter',
    'describe',
    'clusterAction',
    'describeConfigs',
    'alterConfigs',
    'idempotentWrite',
  ],
} as const satisfies Record<string, readonly Operation[]>

/** Returns the operations that the client may perform on the resource. */
export function operationsOn(
  permissions: ClientPermissions,
  on: keyof typeof SUPPORTED,
  name = CLUSTER_NAME,
): number {
  let field = 0
  for (const operation of SUPPORTED[on]) {
    if (permissions.allows(operation, on, name)) field |= 1 << OPERATIONS[operation]
  }
  return field
}

/** Cluster operations are returned only to clients with Describe on the cluster. */
export function clusterOperations(permissions: ClientPermissions, isRequested: boolean): number {
  if (!isRequested) return NOT_REQUESTED
  return permissions.check('describe', 'cluster') ? operationsOn(permissions, 'cluster') : 0
}
