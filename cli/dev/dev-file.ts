/** Applies the cluster file of `odradek dev --file`. */
import { dirname, join } from 'node:path'
import { fitted } from '../../kafka/cluster-file/cluster-file.ts'
import { apply, readClusterFile } from '../apply/apply.ts'
import { withCluster } from '../client/session.ts'
import { printStatus } from '../output.ts'
import type { DevPlan } from './dev-node.ts'

/** Reads the file, and returns the function that applies it. Both throw UserError. */
export function prepareFile(
  path: string,
  allowDeletion: boolean,
): (plans: readonly DevPlan[]) => Promise<void> {
  const whole = readClusterFile(path)
  return (plans) => {
    const file = fitted(whole, plans.length)
    const { users, roles, ...open } = file
    const { security } = plans[0]!
    if (security === undefined && (users ?? roles) !== undefined) {
      printStatus(`the users and roles of ${path} apply only with --secure`)
    }
    const options = {
      bootstrap: plans.map(({ kafka }) => kafka).join(','),
      timeout: '30s',
      output: 'text',
      ...(security && { commandConfig: security.clientFile }),
      dir: join(dirname(security?.clientFile ?? '.'), 'users'),
      yes: true,
      allowDeletion,
    }
    return withCluster(options, (cluster) =>
      apply(cluster, undefined, security === undefined ? open : file, options),
    )
  }
}
