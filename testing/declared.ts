/** Applies the cluster file of `startCluster({ file })`. */
import { readFileSync } from 'node:fs'
import type { Clock } from '../base/clock.ts'
import { messageOf, UserError } from '../base/errors.ts'
import { ANONYMOUS } from '../base/security/acls.ts'
import { decodeText } from '../base/text.ts'
import { adminRequests } from '../http/cluster/admin-requests.ts'
import { UserCluster } from '../http/cluster/user-cluster.ts'
import { type ClusterFile, fitted } from '../kafka/cluster-file/cluster-file.ts'
import { execute } from '../kafka/cluster-file/execute.ts'
import { parseClusterFile } from '../kafka/cluster-file/parse.ts'
import { planOf } from '../kafka/cluster-file/plan.ts'
import { readState } from '../kafka/cluster-file/state.ts'
import { nodeSecurity } from '../kafka/config/node-security.ts'
import type { Node } from '../node/node.ts'
import { NODES_DEFAULT, type TestClusterOptions } from './options.ts'

export interface Declared {
  readonly file: ClusterFile
  /** Throws UserError. */
  apply(node: Node, clock: Clock, createUser: (user: string) => Promise<void>): Promise<void>
}

/** Throws UserError if the file is missing or invalid. */
export function declared(path: string, options: TestClusterOptions): Declared {
  const failure = (cause: unknown) =>
    new UserError(`startCluster cannot apply ${path}: ${messageOf(cause)}`, 1, { cause })
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (cause) {
    throw failure(cause)
  }
  const parsed = parseClusterFile(decodeText(bytes, path), path)
  const whole = fitted(parsed, options.nodes ?? NODES_DEFAULT)
  const { users: _users, roles: _roles, ...open } = whole
  const file = options.users === undefined ? open : whole
  return {
    file,
    async apply(node, clock, createUser) {
      const [principal = ANONYMOUS] = nodeSecurity(node.settings).authorization?.superUsers ?? []
      const user = { principal, host: '127.0.0.1' }
      const requests = adminRequests(new UserCluster({ node, clock, throttles: new Map() }, user))
      try {
        const plan = planOf(file, await readState(requests, file), { self: undefined })
        // A test may give a password to a user that has a certificate in production.
        await execute(requests, { ...plan, removedPasswords: [] }, createUser)
      } catch (cause) {
        throw failure(cause)
      }
    },
  }
}
