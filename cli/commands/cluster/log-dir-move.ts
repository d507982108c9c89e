/** odradek partition move --log-dir: moves a replica between the log directories of its node. */
import { UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import { alterReplicaLogDirs } from '../../../base/wire/messages/34-alter-replica-log-dirs.ts'
import { describeLogDirs } from '../../../base/wire/messages/35-describe-log-dirs.ts'
import { ask, remoteRequests, succeeded } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { EXIT } from '../../client/session.ts'
import { printStatus } from '../../output.ts'

const POLL_MS = 500

interface Replica {
  readonly topic: string
  readonly index: number
  readonly nodeId: number
}

export async function moveToLogDir(
  cluster: Cluster,
  { topic, index, nodeId }: Replica,
  path: string,
  isWaiting: boolean,
): Promise<void> {
  const requests = remoteRequests(cluster)
  const [to, name] = [{ nodeId }, `${topic}:${index}`]
  const look = () => {
    const body = { topics: [{ topic, partitions: [index] }] }
    return ask(requests, { to, api: describeLogDirs, body }, (response) => {
      const { results } = succeeded(response, `log directories of node ${nodeId}`)
      const copies = results.flatMap(({ logDir, topics }) =>
        topics.flatMap(({ partitions }) => partitions.map((one) => ({ logDir, ...one }))),
      )
      return {
        paths: results.map(({ logDir }) => logDir),
        current: copies.find(({ isFutureKey }) => !isFutureKey)?.logDir,
        future: copies.find(({ isFutureKey }) => isFutureKey),
      }
    })
  }
  const { paths, current } = await look()
  if (current === undefined) {
    throw new UserError(`node ${nodeId} has no replica of ${name}`, EXIT.notFound)
  }
  if (!paths.includes(path)) {
    const text = `node ${nodeId} has no log directory ${path}; it has ${paths.join(', ')}`
    throw new UserError(text, EXIT.notFound)
  }
  const body = { dirs: [{ path, topics: [{ name: topic, partitions: [index] }] }] }
  await ask(requests, { to, api: alterReplicaLogDirs, body, isChange: true }, ({ results }) =>
    succeeded(results[0]?.partitions[0], `the move of ${name}`),
  )
  if (current === path) return printStatus(`${name} stays in ${path}`)
  printStatus(`moving ${name} from ${current} to ${path}`)
  for (let last = ''; isWaiting; await cluster.pause(POLL_MS)) {
    const { current, future } = await look()
    if (current === path) return printStatus(`${name} is in ${path}`)
    if (future === undefined) {
      throw new UserError(`${name} has stayed in ${current}; see the log of node ${nodeId}`)
    }
    const text = `${name} has ${counted(future.offsetLag, 'record')} left to copy`
    if (text !== last) printStatus(text)
    last = text
  }
}
