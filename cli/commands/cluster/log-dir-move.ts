/** odradek partition move --log-dir: moves a replica between the log directories of its node. */
import { UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import { alterLogDir, logDirsOf, type Replica } from '../../../libraries/client/admin/log-dirs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { EXIT } from '../../client/session.ts'
import { printStatus } from '../../output.ts'

const POLL_MS = 500

export async function moveToLogDir(
  cluster: Cluster,
  replica: Replica,
  path: string,
  isWaiting: boolean,
): Promise<void> {
  const requests = remoteRequests(cluster)
  const { topic, index, nodeId } = replica
  const name = `${topic}:${index}`
  const { paths, current } = await logDirsOf(requests, replica)
  if (current === undefined) {
    throw new UserError(`node ${nodeId} has no replica of ${name}`, EXIT.notFound)
  }
  if (!paths.includes(path)) {
    const text = `node ${nodeId} has no log directory ${path}; it has ${paths.join(', ')}`
    throw new UserError(text, EXIT.notFound)
  }
  await alterLogDir(requests, replica, path)
  if (current === path) return printStatus(`${name} stays in ${path}`)
  printStatus(`moving ${name} from ${current} to ${path}`)
  for (let last = ''; isWaiting; await cluster.pause(POLL_MS)) {
    const { current, moveLag } = await logDirsOf(requests, replica)
    if (current === path) return printStatus(`${name} is in ${path}`)
    if (moveLag === undefined) {
      throw new UserError(`${name} has stayed in ${current}; see the log of node ${nodeId}`)
    }
    const text = `${name} has ${counted(moveLag, 'record')} left to copy`
    if (text !== last) printStatus(text)
    last = text
  }
}
