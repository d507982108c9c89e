/** Every ISR and ELR member must have all records below the high watermark (KIP-497, KIP-966). */
import { entriesOf, type History, type Violation } from './history.ts'

export function membersBehind(history: History): Violation[] {
  return entriesOf(history, 'behind')
    .filter(({ endOffset, highWatermark }) => endOffset < highWatermark)
    .map(({ scope, node, eligible, endOffset, highWatermark, atMs }) => {
      const message =
        `${scope}: node ${node} is in the ISR or ELR (${eligible.join(', ')}) at ${atMs} ms, ` +
        `but its log ends at ${endOffset}, below high watermark ${highWatermark}`
      return { checker: 'in-sync-behind', message }
    })
}

/** Every ISR and ELR member must still have the log directory that holds its replica. */
export function membersWithoutDisk(history: History): Violation[] {
  return entriesOf(history, 'displaced')
    .filter(({ directory, found }) => !found.includes(directory))
    .map(({ scope, node, directory, found, atMs }) => {
      const message =
        `${scope}: node ${node} is in the ISR or ELR at ${atMs} ms, but its replica's ` +
        `directory ${directory} is not among its registered directories (${found.join(', ')})`
      return { checker: 'in-sync-without-disk', message }
    })
}

/**
 * A reassignment may remove replicas only when all remaining replicas are in sync. Otherwise data
 * could be lost.
 */
export function prematureReplicaRemovals(history: History): Violation[] {
  return entriesOf(history, 'fewer')
    .filter(
      ({ replicas, isr, exempt = [] }) =>
        !replicas.every((node) => isr.includes(node) || exempt.includes(node)),
    )
    .map(({ scope, gone, replicas, isr, atMs }) => {
      const message =
        `${scope}: replicas [${gone.join(', ')}] were removed at ${atMs} ms, leaving replicas ` +
        `[${replicas.join(', ')}] with ISR [${isr.join(', ')}]`
      return { checker: 'replica-given-up', message }
    })
}
