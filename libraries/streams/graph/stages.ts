/**
 * Divides the operators of a sub-topology into stages, each of which follows the order of stamps at
 * its own pace.
 *
 * An operator belongs to a later lane if it must wait for records that its own task causes, as the
 * responses of a foreign-key join are. Otherwise every record would wait for a commit. Within a
 * lane, an operator has a greater depth if it must wait for the calls of an operator upstream.
 */

import type { Store } from '../stores/store.ts'
import { Dataflow, memoized, tablesOf } from './dataflow.ts'
import { type Edge, type Node, type Part, type Pending, storeNode } from './graph.ts'

export interface Stage {
  /** Lanes are numbered across the application, in the order in which they see a stamp. */
  readonly lane: number
  readonly depth: number
}

/** Whether a table takes its time from values, so that its topic can have its rows in any order. */
export function isUnordered({ source, store }: Node): boolean {
  return store !== undefined && source?.time !== undefined
}

export function stagesOf(flow: Dataflow): (node: Node) => Stage {
  // The changes of such a table are sorted by their time on their way to the next lane.
  const isSorted = (from: Node, to: Node) => isUnordered(from) && flow.needsOrder(to)
  // The number of lanes that must follow an operator.
  const heightOf: (node: Node) => number = memoized((node) => {
    const readers = flow.nodes.filter((one) => tablesOf(one).includes(node))
    return Math.max(
      0,
      ...flow
        .takers(node)
        .map((taker) => heightOf(taker.node) + Number(isSorted(node, taker.node))),
      ...readers.map((reader) => heightOf(reader) + Number(isUnordered(node))),
      ...flow
        .writtenBy(node)
        .map((topic) => (flow.isCyclic(node, topic) ? topicHeight(topic) + 1 : 0)),
    )
  })
  const topicHeight = (topic: string) => Math.max(...flow.sourcesOf(topic).map(heightOf))
  // A topic is read as late as possible, because the topic itself then holds the waiting records.
  const stageOf: (node: Node) => Stage = memoized((node) => {
    if (node.source !== undefined)
      return { lane: 0 - topicHeight(node.source.topic.name), depth: 0 }
    const needed = node.inputs.map(({ node: from }): Stage => {
      const { lane, depth } = stageOf(from)
      if (isSorted(from, node)) return { lane: lane + 1, depth: 0 }
      return { lane, depth: depth + Number(from.calls !== undefined && flow.needsOrder(node)) }
    })
    for (const table of tablesOf(node)) {
      const stage = stageOf(table)
      needed.push(isUnordered(table) ? { lane: stage.lane + 1, depth: 0 } : stage)
    }
    return needed.sort((a, b) => b.lane - a.lane || b.depth - a.depth)[0] ?? { lane: 0, depth: 0 }
  })
  return stageOf
}

/** Returns the tables whose earlier rows are kept if the operator is in a later stage. */
export function historiesOf(node: Node): Node[] {
  return [...tablesOf(node), ...node.inputs.map((edge) => edge.node).filter(isUnordered)]
}

const WAITING = {
  remedy: 'Run the previous program in one process with start({ drain: true }) until it finishes',
}

/** Adds the stores that hold what a later lane has yet to process. */
export function withPendingStores(
  parts: readonly Part[],
  storeOf: (name: string, pending: Pending) => Store,
): Part[] {
  const flow = new Dataflow(parts)
  const stageOf = stagesOf(flow)
  return parts.map((part) => {
    const added: Node[] = []
    const add = (kind: string, wanted: string, pending: Pending) => {
      const { length } = added.filter(({ name }) => name!.startsWith(wanted))
      const store = storeOf(length === 0 ? wanted : `${wanted}-${length + 1}`, pending)
      added.push({
        ...storeNode(kind, store),
        pending,
        ...(pending.edge && { holdsWork: WAITING }),
      })
    }
    for (const node of part.nodes) {
      const { lane } = stageOf(node)
      for (const table of historiesOf(node)) {
        if (stageOf(table).lane === lane || pendingFor(added, lane, table)) continue
        add('history', `${table.name}-history`, { lane, table })
      }
      for (const edge of node.inputs) {
        if (stageOf(edge.node).lane === lane || pendingFor(added, lane, edge)) continue
        add('waiting', `${nameNear(flow, node)}-waiting`, { lane, edge })
      }
    }
    // They come first, so that at-least-once deletes their entries after it has written the
    // results.
    return { ...part, nodes: [...added, ...part.nodes], stores: [...added, ...part.stores] }
  })
}

/** Finds the store with the earlier rows of a table, or with the records that wait on an edge. */
export function pendingFor(nodes: readonly Node[], lane: number, of: Node | Edge) {
  return nodes.find(({ pending }) => {
    if (pending === undefined) return false
    if (!('port' in of)) return pending.table === of
    return pending.lane === lane && pending.edge?.node === of.node && pending.edge.port === of.port
  })
}

/** Returns the name of the nearest store or topic downstream, which lasts across releases. */
function nameNear(flow: Dataflow, node: Node): string {
  const [taker] = flow.takers(node)
  return node.name ?? (taker === undefined ? node.kind : nameNear(flow, taker.node))
}
