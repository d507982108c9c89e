/**
 * What a task must know about its sub-topology beyond the operators themselves: their stages, how
 * the application's clock translates to their event time, and where failed records go.
 */
import { UserError } from '../../../base/errors.ts'
import type { Codec } from '../../client/topics/codec.ts'
import { isExact } from '../../client/topics/own-key.ts'
import { isGlobal } from '../flow/joins/lookup.ts'
import { MAX_AHEAD_MS } from '../flow/source-options.ts'
import {
  type Dataflow,
  deadLetterOf,
  externalTopicsOf,
  isStateful,
  memoized,
  reachable,
  type Taker,
  tablesOf,
} from '../graph/dataflow.ts'
import { type Edge, type Node, type Part, type Source, topicsOf } from '../graph/graph.ts'
import { isUnordered, type Stage, stagesOf } from '../graph/stages.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import { type EventMs, PHASES_MAX, type ProgressMs } from '../time/stamp.ts'
import { checkOrdered } from './unordered.ts'

/** Returns the event time that an operator has reached at a position of the clock. */
export type TimeMapping = (progressMs: ProgressMs) => EventMs

/** An operator with windows or timers. */
export interface ClockPlan {
  readonly node: Node
  /** Its place among the operators that have results at the same time. */
  readonly phase: string
  readonly eventMsAt: TimeMapping
  /** Whether its results reach an operator that is sensitive to their order. */
  readonly isOrdered: boolean
  /** Whether records can also reach such an operator of its task without passing those results. */
  readonly isBypassed: boolean
}

export interface InputPlan {
  /** The source nodes. The stream or table is first, because only its record can be tried again. */
  readonly nodes: readonly Node[]
  readonly lane: number
  /** The topic's place among the records of one millisecond. */
  readonly rank: number
  readonly isTable: boolean
  /** Whether values need no decoding, because the application wrote them and does not use them. */
  readonly skipsValues: boolean
  /** Whether later lanes wait until the topic has been read to its end. */
  readonly isUnordered: boolean
  /**
   * Whether only later lanes depend on such a table, so that its rows tell nothing about progress.
   */
  readonly isReadAhead: boolean
  /** Whether the application writes the topic. */
  readonly isSorted: boolean
  /** For a table, the lookups that see its rows, or results of them. */
  readonly lookups: readonly Node[]
  /** Whether one of those is in another task. */
  readonly hasRemoteLookup: boolean
  /** Whether its records reach windows or timers, so that time has to wait for it. */
  readonly isTimed: boolean
  /** Whether the quiet partitions of some operator with windows or timers follow its time. */
  readonly isFollowed: boolean
  /** Whether some operator depends on its clock, so that a jump into the future is judged. */
  readonly hasOutliers: boolean
  /** Whether it is a stream whose records look up rows. */
  readonly isLookingUp: boolean
  /** Whether no window or timer depends on the time of such a stream. */
  readonly isOnlyLookingUp: boolean
  /** A step in time up to this size is no jump, because the first timed operators all accept it. */
  readonly jumpMs: number
  readonly eventMsAt: TimeMapping
  /** The lowest `maxAhead` among the nodes, and that of a handler which does not set one. */
  readonly maxAheadMs: number
  readonly lenientAheadMs: number
  /**
   * The other topics whose keys must meet those of this one. Undefined if no state
   * depends on where its keys are, or if the application has placed them all.
   */
  readonly meets: readonly KeyedTopic[] | undefined
  readonly idleMs: number | undefined
  readonly quietMs: number | undefined
  /** Whether the records of other partitions wait for a quiet partition, as time does. */
  readonly isStrict: boolean
}

export interface Plan {
  readonly part: Part
  readonly flow: Dataflow
  readonly inputs: ReadonlyMap<string, InputPlan>
  readonly clocks: readonly ClockPlan[]
  /** The topics of other programs whose time the part's quiet partitions follow. */
  readonly peers: readonly string[]
  readonly stageOf: (node: Node) => Stage
  /** The dead-letter topic of each node, which is inherited from upstream. */
  readonly deadLetters: ReadonlyMap<Node, string | undefined>
  readonly hasCalls: boolean
  /**
   * Whether every call must finish before a commit. Otherwise the results of the records before the
   * oldest unfinished call are committed.
   */
  readonly mustDrain: boolean
}

export interface KeyedTopic {
  readonly name: string
  readonly key: Codec<unknown>
  readonly isOwn: boolean
  /** Whether only one side has windows in its keys, which do not determine their partition. */
  readonly hasOtherWindows: boolean
}

const SAME_TIME: TimeMapping = (progressMs) => Number(progressMs)

export function plansOf(flow: Dataflow): Plan[] {
  const { parts } = flow
  const stageOf = stagesOf(flow)
  const timeOf = timeMappingsOf(flow)
  const clocks = clocksOf(flow, timeOf)
  const peers = new Map(parts.map((part) => [part, peersOf(flow, part, clocks)]))
  checkOrdered(flow)
  const inputOf = inputPlanner(flow, stageOf, timeOf, [...peers.values()].flat())
  return parts.map((part) => {
    const deadLetters = new Map(part.nodes.map((node) => [node, deadLetterOf(flow, node)]))
    const hasCalls = part.nodes.some(({ calls }) => calls !== undefined)
    const isOnlyHandlers = part.nodes.every(({ kind, calls, store }) => {
      return (calls === undefined && store === undefined) || kind === 'each' || kind === 'timers'
    })
    const needsOrder = part.nodes.some((node) => {
      return flow.writtenBy(node).length > 0 || stageOf(node).depth > 0
    })
    return {
      part,
      flow,
      inputs: new Map(topicsOf(part).map((topic) => [topic, inputOf(topic)])),
      clocks: clocks.filter(({ node }) => flow.partOf(node) === part),
      peers: peers.get(part)!,
      stageOf,
      deadLetters,
      hasCalls,
      mustDrain: hasCalls && (needsOrder || (part.stores.length > 0 && !isOnlyHandlers)),
    }
  })
}

/** Returns the names under which the upstream tasks report to the readers of a topic. */
export function writerNamesOf(
  { flow }: Plan,
  topic: string,
  partitionCount: (topic: string) => number,
): string[] {
  return flow.writers.get(topic)!.flatMap((node) => {
    const length = Math.max(...topicsOf(flow.partOf(node)).map(partitionCount))
    return Array.from({ length }, (_, partition) => writerName(flow, topic, node, partition))
  })
}

export function writerName(flow: Dataflow, topic: string, node: Node, partition: number): string {
  return `${node.calls?.name ?? flow.writers.get(topic)!.indexOf(node)}/${partition}`
}

/** An operator's event time is the lowest among its inputs, each of which declares its own. */
function timeMappingsOf(flow: Dataflow): (node: Node) => TimeMapping {
  const timeOf: (node: Node) => TimeMapping = memoized((node) => {
    const mappings = [
      ...flow.writersOf(node).map(timeOf),
      ...node.inputs.map(({ node: from, port }): TimeMapping => {
        const [before, own] = [timeOf(from), from.timing?.outputs[port]]
        return own === undefined ? before : (ms) => Math.min(before(ms), own(before(ms)))
      }),
    ]
    // No mapping is ahead of the clock itself.
    const [first = SAME_TIME, ...others] = new Set(mappings.filter((one) => one !== SAME_TIME))
    if (others.length === 0) return first
    return (ms) => others.reduce((lowestMs, one) => Math.min(lowestMs, one(ms)), first(ms))
  })
  return timeOf
}

function clocksOf(flow: Dataflow, timeOf: (node: Node) => TimeMapping): ClockPlan[] {
  const timedBefore: (node: Node) => number = memoized((node) => {
    const counts = flow.dependencies(node).map((one) => timedBefore(one) + Number(!!one.timing))
    return Math.max(0, ...counts)
  })
  const timed = flow.nodes.filter(({ timing }) => timing !== undefined)
  if (timed.length > PHASES_MAX) {
    throw new UserError(`an application can have at most ${PHASES_MAX} windows, joins and timers`)
  }
  timed.sort((a, b) => timedBefore(a) - timedBefore(b) || (a.name! < b.name! ? -1 : 1))
  return timed.map((node, at) => {
    const { outputs } = node.timing!
    const takers = flow.takers(node).filter(({ edge }) => edge.port in outputs)
    const isOrdered =
      takers.some((taker) => flow.needsOrder(taker.node)) ||
      ('results' in outputs && flow.writtenBy(node).length > 0)
    const phase = String.fromCharCode(at + 1)
    const isBypassed = isOrdered && hasBypass(flow, node, takers)
    return { node, phase, eventMsAt: timeOf(node), isOrdered, isBypassed }
  })
}

/**
 * Without a bypass, no later record can disturb the order of an operator's timed results: a topic
 * sorts them, state is kept by key, and a handler fires a key's timer before that key's record.
 */
function hasBypass(flow: Dataflow, { timing }: Node, takers: readonly Taker[]): boolean {
  if (takers.some(({ edge }) => edge.port === timing!.mixedPort)) return true
  const after = reachable(
    takers.map(({ node }) => node),
    (one) => flow.takers(one).map(({ node }) => node),
  )
  const isInside = (edge: Edge) => after.has(edge.node) || takers.some((one) => one.edge === edge)
  return flow.nodes.some((one) => {
    if (tablesOf(one).some((table) => after.has(table) !== after.has(one))) return true
    return after.has(one) && flow.needsOrder(one) && !one.inputs.every(isInside)
  })
}

function inputPlanner(
  flow: Dataflow,
  stageOf: (node: Node) => Stage,
  timeOf: (node: Node) => TimeMapping,
  followed: readonly string[],
): (topic: string) => InputPlan {
  const upstreamOf = (nodes: readonly Node[]) => reachable(nodes, (one) => flow.feeding(one))
  const beforeTimed = upstreamOf(flow.nodes.filter(({ timing }) => timing !== undefined))
  const beforeTables = upstreamOf(flow.nodes.flatMap(tablesOf))
  const beforeLookups = upstreamOf(flow.nodes.filter((node) => tablesOf(node).length > 0))
  // A row takes effect before the records that have the same time.
  const isRow = (topic: string) => flow.sourcesOf(topic).some((node) => beforeTables.has(node))
  const ranked = flow.parts.flatMap(topicsOf)
  ranked.sort((a, b) => Number(isRow(b)) - Number(isRow(a)) || (a < b ? -1 : 1))
  return (topic) => {
    const nodes = flow.sourcesOf(topic)
    nodes.sort((a, b) => Number(!!a.source!.handler) - Number(!!b.source!.handler))
    const sources = nodes.map(({ source }) => source!)
    const [first] = nodes as [Node]
    const isTimed = nodes.some((node) => beforeTimed.has(node))
    const quietMs = sources.find((one) => one.quietMs !== undefined)?.quietMs
    const isSorted = flow.writers.has(topic)
    const isFollowed = followed.includes(topic)
    const lenientAheadMs = isTimed || isFollowed ? MAX_AHEAD_MS : Infinity
    const lookups = flow.nodes.filter(({ lookedUp }) => {
      if (first.store === undefined || lookedUp === undefined || isGlobal(lookedUp)) return false
      return upstreamOf([lookedUp]).has(first)
    })
    const hasOrder = !first.source!.isOwn && (!isUnordered(first) || isTimed)
    const isLookingUp = nodes.some((node) => beforeLookups.has(node)) && !isRow(topic)
    return {
      nodes,
      lane: stageOf(first).lane,
      rank: Math.min(ranked.indexOf(topic), 0xff),
      isTable: first.store !== undefined,
      skipsValues:
        first.source!.isOwn &&
        flow.takers(first).every(({ node }) => {
          return node.ignoresValues && flow.takers(node).every(({ edge }) => edge.port !== 'late')
        }),
      isUnordered: isUnordered(first),
      isReadAhead: isUnordered(first) && nodes.length === 1,
      isSorted,
      lookups,
      hasRemoteLookup: lookups.some((node) => flow.partOf(node) !== flow.partOf(first)),
      hasOutliers: hasOrder && (isFollowed || nodes.some(flow.needsOrder)),
      isLookingUp,
      isOnlyLookingUp: isLookingUp && !isTimed && !isFollowed,
      jumpMs: Math.max(JUMP_MS, graceMsOf(flow, nodes)),
      isTimed,
      isFollowed,
      eventMsAt: timeOf(first),
      maxAheadMs: Math.min(...sources.map(({ maxAheadMs = lenientAheadMs }) => maxAheadMs)),
      lenientAheadMs,
      meets: meetingTopicsOf(flow.partOf(first), first.source!),
      idleMs: sources.find(({ idleMs }) => idleMs !== undefined)?.idleMs,
      quietMs,
      isStrict: sources.some(({ isStrict }) => isStrict === true),
    }
  }
}

/** Returns the lowest grace among the first timed operators. Timers and deadlines have none. */
function graceMsOf(flow: Dataflow, sources: readonly Node[]): number {
  const reached = reachable(sources, (node) => (node.timing ? [] : flow.fedBy(node)))
  const all = [...reached].flatMap(({ timing }) => (timing ? [timing.graceMs ?? 0] : []))
  return all.length === 0 ? 0 : Math.min(...all)
}

/**
 * A quiet partition follows all the partitions that feed the same windows and timers. If other work
 * waits for their results, it also follows every topic that this work can come from.
 */
function peersOf(flow: Dataflow, part: Part, all: readonly ClockPlan[]): string[] {
  const clocks = all.filter(({ node }) => flow.partOf(node) === part)
  const isFeeding = (from: Part, to: Part) => {
    return to.sources.some((node) => flow.writersOf(node).some((one) => flow.partOf(one) === from))
  }
  const connected = reachable([part], (one) => {
    return flow.parts.filter((other) => isFeeding(one, other) || isFeeding(other, one))
  })
  const nodes = clocks.some(({ isOrdered }) => isOrdered)
    ? [...connected].flatMap(({ sources }) => sources)
    : reachable(
        clocks.map(({ node }) => node),
        (node) => flow.feeding(node),
      )
  return externalTopicsOf(nodes)
}

function meetingTopicsOf({ nodes }: Part, { topic: own, isOwn }: Source): KeyedTopic[] | undefined {
  /** Returns the topics that have placed a node's records, and the windows added to their keys. */
  const placesOf: (node: Node) => Placement[] = memoized((node) => {
    const { name, key } = node.source?.topic ?? {}
    const isPlacing = key !== undefined && node.source!.isAddressed !== true
    const places = node.inputs.flatMap(({ node: from, port }) => {
      const added = from.windowsInKeys?.(port) ?? 0
      return placesOf(from).map((one) => ({ ...one, windowCount: one.windowCount + added }))
    })
    if (isPlacing) places.push({ name: name!, key, isOwn: node.source!.isOwn, windowCount: 0 })
    return [...new Map(places.map((one) => [`${one.name} ${one.windowCount}`, one])).values()]
  })
  const found = nodes.flatMap((node) => {
    if (!isStateful(node)) return []
    const places = [node, ...tablesOf(node)].flatMap(placesOf)
    const counts = places.flatMap((one) => (one.name === own.name ? [one.windowCount] : []))
    if (counts.length === 0) return []
    return places.map((one) => ({ ...one, hasOtherWindows: !counts.includes(one.windowCount) }))
  })
  const isSafe = (one: KeyedTopic) => {
    return isOwn && one.isOwn && one.key === own.key && isExact(one.key) && !one.hasOtherWindows
  }
  return found.every(isSafe) ? undefined : found.filter(({ name }) => name !== own.name)
}

type Placement = Omit<KeyedTopic, 'hasOtherWindows'> & { readonly windowCount: number }
