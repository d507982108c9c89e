/**
 * Collects per-node data, such as the groups that each node coordinates. If a node does not
 * respond, the results from the others are still returned.
 */
import { UserError } from '../../base/errors.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { isTransient } from '../../libraries/client/retry.ts'
import { EXIT } from './session.ts'

export interface FromNodes<T> {
  readonly rows: readonly T[]
  /** Call this after printing the rows. Throws UserError unless every node responded. */
  expectAll(): void
}

/** Queries every broker. `what` is a plural noun for the rows, used in error messages. */
export async function fromEachNode<T>(
  cluster: Cluster,
  what: string,
  ask: (nodeId: number) => Promise<readonly T[]>,
): Promise<FromNodes<T>> {
  const { brokers } = await cluster.metadata([])
  const silent: number[] = []
  const responses = await Promise.all(
    brokers.map(async ({ nodeId }) => {
      try {
        return await ask(nodeId)
      } catch (error) {
        if (!isTransient(error)) throw error
        silent.push(nodeId)
        return []
      }
    }),
  )
  return {
    rows: responses.flat(),
    expectAll() {
      if (silent.length === 0) return
      const ids = silent.sort((a, b) => a - b).join(', ')
      throw new UserError(
        `the list omits the ${what} of nodes that did not respond: ${ids}; ` +
          'run `odradek cluster health` for details',
        EXIT.unreachable,
      )
    },
  }
}
