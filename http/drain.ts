/** The route that moves all leadership away from the serving node. */
import type { Logger } from '../base/logger.ts'
import type { NodeView } from '../node/node-view.ts'
import type { Handler } from './server/handlers.ts'

export interface Drainable extends Pick<NodeView, 'quorum' | 'settings'> {
  drain(timeoutMs: number): Promise<boolean>
  hasSuccessor(): boolean
}

export function drainHandler(node: Drainable, logger: Logger): Handler<'drain'> {
  return async ({ timeoutMs }, { cluster }) => {
    logger.info('Drain requested over HTTP', {
      event: 'http.drain_requested',
      audit: 'change',
      request: 'Drain',
      ...cluster.user,
    })
    const isDrained = await node.drain(timeoutMs)
    const { nodeId } = node.settings
    const stranded = [...node.quorum.image.topics.values()]
      .flatMap(({ partitions }) => partitions)
      .filter(({ replicas, isr }) => replicas.includes(nodeId) && isr.every((id) => id === nodeId))
    return { isDrained, hasSuccessor: node.hasSuccessor(), strandedPartitions: stranded.length }
  }
}
