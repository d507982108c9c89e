/**
 * The whole graph of an application, in which a topic that the application writes and reads is an
 * edge like any other. It has no cycles, even where tasks feed each other.
 */
import type { Store } from '../stores/store.ts'
import { type Edge, type Node, type Part, type Source, topicsOf } from './graph.ts'

/** An edge, seen from the operator that it leaves. */
export interface Taker {
  readonly node: Node
  readonly edge: Edge
}

/** Returns the given items and all that can be reached from them, nearest first. */
export function reachable<T>(items: readonly T[], next: (item: T) => readonly T[]): Set<T> {
  const found = new Set(items)
  for (const item of found) for (const other of next(item)) found.add(other)
  return found
}

/** Returns the given nodes and all that precede them in their task. */
export const upstreamOf = (nodes: readonly Node[]): Node[] => [
  ...reachable(nodes, ({ inputs }) => inputs.map((edge) => edge.node)),
]

/** Caches the results of a recursive function of a node. */
export function memoized<T>(compute: (node: Node) => T): (node: Node) => T {
  const known = new Map<Node, T>()
  return (node) => known.getOrInsertComputed(node, compute)
}

/** Divides items into the groups that links connect. Groups and items keep their order. */
export function groupsOf<T>(items: readonly T[], links: readonly (readonly T[])[]): T[][] {
  const linked = new Map(items.map((item) => [item, [] as T[]]))
  for (const link of links) for (const item of link) linked.get(item)!.push(...link)
  const groups = new Map<T, Set<T>>()
  for (const item of items) {
    const group = groups.get(item) ?? reachable([item], (one) => linked.get(one)!)
    for (const member of group) groups.set(member, group)
  }
  return [...Map.groupBy(items, (item) => groups.get(item)).values()]
}

/** Splits the topology into sub-topologies at its repartition topics. */
export function partsOf(all: readonly Node[]): Part[] {
  const links = all.map((node) => {
    const topic = node.source?.topic.name
    const readers = all.filter(({ source }) => topic && source?.topic.name === topic)
    return [node, ...node.inputs.map((edge) => edge.node), ...(node.reads ?? []), ...readers]
  })
  return groupsOf(all, links).map((nodes) => ({
    nodes,
    sources: nodes.filter(({ source }) => source !== undefined),
    stores: nodes.filter(({ store }) => store !== undefined),
  }))
}

export class Dataflow {
  readonly parts: readonly Part[]
  readonly nodes: readonly Node[]
  readonly sources: readonly Source[]
  /** The stores of the tasks, which do not include the global tables. */
  readonly stores: readonly Store[]
  /** The operators that write to each topic that the application also reads. */
  readonly writers = new Map<string, Node[]>()
  readonly #parts = new Map<Node, Part>()
  readonly #takers = new Map<Node, Taker[]>()

  constructor(parts: readonly Part[]) {
    this.parts = parts
    this.nodes = parts.flatMap(({ nodes }) => nodes)
    this.sources = this.nodes.flatMap(({ source }) => source ?? [])
    this.stores = this.nodes.flatMap(({ store }) => store ?? [])
    for (const part of parts) for (const node of part.nodes) this.#parts.set(node, part)
    for (const node of this.nodes) this.#takers.set(node, [])
    for (const node of this.nodes) {
      for (const edge of node.inputs) this.#takers.get(edge.node)!.push({ node, edge })
      if (node.sink?.isOwn === true) this.writers.getOrInsert(node.sink.topic, []).push(node)
    }
    // A topic that cannot be ordered is read like that of another program.
    for (const node of this.nodes) {
      for (const topic of node.sendsTo ?? (node.sink?.isOwn === false ? [node.sink.topic] : [])) {
        if (this.sourcesOf(topic).length === 0) continue
        if (!this.isFeedback(node, topic) && !this.hasOwnTime(node, topic))
          this.writers.getOrInsert(topic, []).push(node)
      }
    }
  }

  partOf(node: Node): Part {
    return this.#parts.get(node)!
  }

  takers(node: Node): readonly Taker[] {
    return this.#takers.get(node)!
  }

  sourcesOf(topic: string): Node[] {
    return this.nodes.filter(({ source }) => source?.topic.name === topic)
  }

  /** Returns the operators that write the topic of a source node. */
  writersOf({ source }: Node): readonly Node[] {
    return (source && this.writers.get(source.topic.name)) ?? []
  }

  /** Returns the input topics that an operator writes to. */
  writtenBy(node: Node): string[] {
    return [...this.writers.keys()].filter((topic) => this.writers.get(topic)!.includes(node))
  }

  /** Returns the operators whose records reach a node directly. */
  feeding(node: Node): Node[] {
    return [...node.inputs.map((edge) => edge.node), ...this.writersOf(node)]
  }

  /** Works like `feeding`, except that an input topic has no operators before it. */
  readonly feedingWithin = (node: Node): Node[] =>
    node.source?.isOwn === false ? [] : this.feeding(node)

  /** The opposite of `feeding`. */
  fedBy(node: Node): Node[] {
    const readers = this.writtenBy(node).flatMap((topic) => this.sourcesOf(topic))
    return [...this.takers(node).map((taker) => taker.node), ...readers]
  }

  /** Returns the operators that need every row of a table. */
  followersOf(table: Store): Node[] {
    return this.nodes.filter(({ follows, inputs }) => {
      return follows !== undefined && inputs.some((edge) => edge.node.store === table)
    })
  }

  /** Works like `feeding`, and adds the tables that the node reads. */
  dependencies(node: Node): Node[] {
    return [...this.feeding(node), ...tablesOf(node)]
  }

  /** Whether a writer depends on the topic that it writes. Such a loop has no order of its own. */
  isFeedback(writer: Node, topic: string): boolean {
    const upstream = reachable([writer], (one) => this.dependencies(one))
    return this.sourcesOf(topic).some((reader) => upstream.has(reader))
  }

  /**
   * Whether a stream takes its time from values that a writer has only passed on. The writer's
   * progress is then in terms of the record timestamps, and says nothing about that time.
   */
  hasOwnTime(writer: Node, topic: string): boolean {
    const readers = this.sourcesOf(topic)
    if (!readers.some(({ source, store }) => source!.time !== undefined && !store)) return false
    const upstream = reachable([writer], ({ inputs, source }) => {
      const writers = this.nodes.filter((one) => source && isDeclared(one, source.topic.name))
      return [...inputs.map((edge) => edge.node), ...writers]
    })
    return [...upstream].every(({ source, timing }) => {
      return source?.time === undefined && Object.keys(timing?.outputs ?? {}).length === 0
    })
  }

  /** Whether the tasks that read a topic also feed a writer of it. */
  isCyclic(writer: Node, topic: string): boolean {
    const upstream = reachable([this.partOf(writer)], (part) => {
      const writers = topicsOf(part).flatMap((one) => this.writers.get(one) ?? [])
      return writers.map((one) => this.partOf(one))
    })
    return this.sourcesOf(topic).some((reader) => upstream.has(this.partOf(reader)))
  }

  /** Whether the results of an operator, or of one after it in its task, depend on the order. */
  readonly needsOrder: (node: Node) => boolean = memoized((node) => {
    if (isStateful(node) || this.writtenBy(node).length > 0) return true
    return this.takers(node).some((taker) => this.needsOrder(taker.node))
  })
}

export const isStateful = ({ store, reads = [] }: Node) => store !== undefined || reads.length > 0

/** Returns the topics of other programs that some of the nodes read. */
export function externalTopicsOf(nodes: Iterable<Node>): string[] {
  const topics = [...nodes].flatMap(({ source }) =>
    source?.isOwn === false ? source.topic.name : [],
  )
  return [...new Set(topics)]
}

/** Whether the program declares that an operator writes to a topic. */
export function isDeclared({ sink, sendsTo = [] }: Node, topic: string): boolean {
  return sink?.topic === topic || sendsTo.includes(topic)
}

/** Returns the table from which `filter` and `map` have derived one. */
export const originOf = (table: Node): Node =>
  table.derive ? originOf(table.inputs[0]!.node) : table

/** Returns the tables in which an operator looks up rows. */
export function tablesOf({ reads = [] }: Node): Node[] {
  return reads.filter(({ kind }) => kind !== 'timers')
}

/** Returns the dead-letter topic that a node inherits from the nearest source that has one. */
export function deadLetterOf(flow: Dataflow, node: Node): string | undefined {
  return [...reachable([node], flow.feedingWithin)].find(({ source }) => source?.dead)?.source?.dead
}
