/**
 * The description of an application's state, which is stored in the cluster so that a release can
 * be compared with the one before it.
 */

import { isRepartitionTopic, TOPOLOGY_SUFFIX } from '../../client/admin/stream-topics.ts'
import { isExact } from '../../client/topics/own-key.ts'
import { operatorOf, type Reason } from '../doubts.ts'
import { ROW_CHANGES } from '../flow/tables/table.ts'
import { type Dataflow, externalTopicsOf, reachable, upstreamOf } from '../graph/dataflow.ts'
import { type Definition, inputsOf } from '../graph/definition.ts'
import type { HeldWork, Node } from '../graph/graph.ts'
import { declaredIn } from '../graph/partitioners.ts'
import type { Position } from '../partition.ts'
import { formOf } from '../stores/store-form.ts'

export interface OperatorState {
  /** What the entries of its store mean. A release must not change this. */
  readonly form: string
  /** The topics whose keys it has. */
  readonly keys: string
  /** The input topics from which its records come, through any repartition topics. */
  readonly sources?: readonly string[]
  /** The topics of the tables whose earlier rows have affected its state, in any release. */
  readonly history?: readonly string[]
  /** Set if its keys come from a topic with the partitioner 'any'. */
  readonly hasAnyPlacement?: true
  /** Whether its key codec leaves the bytes of a key as they are. */
  readonly hasExactKeys?: boolean
  readonly isRemoved?: true
  /** For a removed operator, whether no release has read its sources since. */
  readonly isUpToDate?: boolean
  /** Set if other state is wrong without the entries of this store. */
  readonly holdsWork?: HeldWork
  /** For an operator that was added to a table with rows, how often that has happened. */
  readonly addedCount?: number
  /** For a topic with `startAt: 'latest'`, how many partitions it had at the first start. */
  readonly partitionCount?: number
}

/** The operators that have state or follow a table, by name. */
export type Topology = Readonly<Record<string, OperatorState>>

/** The keys of the facts that are stored beside the description. */
export const [TOPOLOGY_KEY, HANDOVER_KEY] = ['topology', 'handover']
export const idKeyOf = (topic: string): string => `id ${topic}`

export const topologyTopicOf = (app: string): string => app + TOPOLOGY_SUFFIX

/** Returns the key of the record which says that a task has given its rows to an added operator. */
export function builtKeyOf(name: string, { addedCount }: OperatorState, partition: number): string {
  return `built ${name} ${addedCount} ${partition}`
}

/** Returns the topics by which `compareTopology` tells whether an operator is new. */
export function stateTopicsOf({ flow }: Definition): string[] {
  return flow.nodes.flatMap((node) => topicOf(node) ?? [])
}

function topicOf({ follows, store }: Node): string | undefined {
  return follows?.topic ?? store?.changelog
}

export interface Comparison {
  readonly stored: Topology
  /** Whether a topic existed before this release started. */
  readonly exists: (topic: string) => boolean
  /** The positions that earlier releases have committed. */
  readonly positions: readonly Position[]
}

/** Returns the description to store, and the reasons why the state may not fit the program. */
export function compareTopology(app: Definition, comparison: Comparison) {
  const { stored, exists } = comparison
  const { flow } = app
  const next: Record<string, OperatorState> = {}
  const reasons: Reason[] = []
  const tables = flow.nodes.flatMap((node) => node.lookedUp ?? [])
  const lookedUp = reachable(tables, flow.feedingWithin)
  for (const [name, one] of Object.entries(stored)) {
    const isUnread = one.sources?.every((topic) => !inputsOf(app).includes(topic)) === true
    next[name] = { ...one, isRemoved: true, isUpToDate: isUnread && !hasMissed(one) }
  }
  for (const node of flow.nodes) {
    const topic = topicOf(node)
    if (topic === undefined) continue
    const name = node.follows?.name ?? node.store!.name
    // A foreign-key join follows its table in one node, and keeps its result in another.
    const id = node.store === undefined ? inputIdOf(name) : name
    const upstream = reachable([node], flow.feedingWithin)
    const isAny = declaredIn(flow.partOf(node)) === 'any'
    const own = {
      form: describeForm(node),
      keys: keysOf(node),
      sources: externalTopicsOf(upstream),
      ...(node.store && { hasExactKeys: isExact(node.store.key) }),
      ...(isAny && ({ hasAnyPlacement: true } as const)),
    }
    const before = stored[id]
    const { addedCount = 0, isRemoved } = before ?? {}
    const isNew = node.store?.isCopy !== true && !exists(topic)
    if (!isNew && before !== undefined) reasons.push(...compared(app.name, name, node, before, own))
    if (node.follows !== undefined) reasons.push(...oddFollowers(flow, node, exists, stored))
    // An administrator may have created the topic of a new operator.
    const isUnknown = before === undefined && Object.keys(stored).length > 0
    if (isNew || isUnknown) reasons.push(...missedRecords(app.name, flow, node, comparison))
    const isAdded = node.follows !== undefined && isNew && (before === undefined || isRemoved)
    const count = addedCount + Number(isAdded === true)
    const { holdsWork } = node
    // The results of a lookup need the earlier rows even if they reach no state.
    const isLookedUp = node.store?.isCopy && lookedUp.has(node)
    const rows = isLookedUp ? [node.store.changelog] : historyOf(flow, upstream)
    const history = [...new Set([...(before?.history ?? []), ...rows])]
    next[id] = {
      ...own,
      ...(count > 0 && { addedCount: count }),
      ...(holdsWork && { holdsWork }),
      ...(history.length > 0 && { history }),
    }
  }
  return { topology: next as Topology, reasons }
}

/** Identifies an operator that follows a table and has no store of its own. */
export const inputIdOf = (name: string): string => `${name} input`

/** Returns the state of an operator that follows a table. */
export function followerIn(
  topology: Topology,
  { follows, store }: Node,
): OperatorState | undefined {
  return follows && topology[store === undefined ? inputIdOf(follows.name) : follows.name]
}

export function missedChanges(name: string, when: string): Reason {
  const text =
    `${name} has missed the changes of its table ${when}; ` +
    'give it and its aggregations new names, so that they are built from the current rows'
  return { text }
}

const hasMissed = ({ isRemoved, isUpToDate }: OperatorState): boolean =>
  isRemoved === true && isUpToDate !== true

/** Returns the topics of the tables whose rows reach some operators by a lookup or as updates. */
function historyOf(flow: Dataflow, nodes: Iterable<Node>): string[] {
  const tables = [...nodes].flatMap(({ lookedUp = [], inputs }) => {
    return inputs.flatMap(({ node, isUpdates }) => (isUpdates ? node : [])).concat(lookedUp)
  })
  const upstream = reachable(tables, (one) => flow.dependencies(one))
  return [...upstream].flatMap(({ store }) => (store?.isCopy ? store.changelog : []))
}

/** A stored form can have this mark, which kept an earlier library from taking the state over. */
const INHERITED = ' with an inherited partitioner, which needs a newer version of odradek,'

/** Compares an operator with its stored description. */
function compared(
  app: string,
  name: string,
  node: Node,
  before: OperatorState,
  own: OperatorState,
): Reason[] {
  const form = before.form.replace(INHERITED, '')
  if (form !== own.form) {
    const id = /keys of schema (\d+)$/.exec(form)?.[1]
    const pin = id === undefined ? '' : `pass its key codec the version that has ID ${id}, or `
    const text = `store ${name} was written as ${form} but is now declared as ${own.form}`
    return [{ text: `${text}; ${pin}give the store a new name` }]
  }
  if (hasMissed(before) && node.follows !== undefined)
    return [missedChanges(name, `since a version of ${app} removed it`)]
  if (node.store === undefined || node.pending !== undefined) return []
  const operator = operatorOf(node.store)
  const doubt = (kind: string, problem: string): Reason[] => [
    { text: `${operator} ${problem}`, doubt: [operator, kind], needsInput: true },
  ]
  if (own.hasExactKeys && before.hasExactKeys === false)
    return doubt('key codec', 'has state whose keys another codec has encoded')
  if (node.store.isCopy) return []
  const known = before.keys.split(', ')
  const isRepartitioned = (topics: string[]) => topics.some((one) => isRepartitionTopic(app, one))
  if (own.hasAnyPlacement && isRepartitioned(known) && !isRepartitioned(own.keys.split(', '))) {
    const text =
      `a keyBy has placed the state of ${operator}, so the records of a topic with the ` +
      "partitioner 'any' would miss it; keep the keyBy"
    return [{ text }]
  }
  if (hasMissed(before)) {
    const text =
      `${operator} has missed records since a version of the program removed it. Give it a new ` +
      'name and list that in the option accept, so that it begins empty with the next record'
    return [{ text, needsInput: true }]
  }
  if (own.keys.split(', ').every((topic) => known.includes(topic))) return []
  const problem = `has state for the keys of ${before.keys}, but now receives those of ${own.keys}`
  return doubt(`keys of ${own.keys}`, problem)
}

/** Finds out whether a new operator lacks records of a stream that the application has read. */
function missedRecords(app: string, flow: Dataflow, added: Node, comparison: Comparison): Reason[] {
  const { exists, positions } = comparison
  const { store, source, follows, holdsWork } = added
  if (store === undefined || (source ?? follows ?? holdsWork) !== undefined) return []
  const upstream = reachable([added], (node) => {
    const isBuilt = node.kind === 'subscriptions' || (node.follows && !exists(node.follows.topic))
    return isBuilt ? [] : flow.feedingWithin(node)
  })
  const topics = externalTopicsOf(upstream).filter((topic) => {
    return positions.some((position) => position.topic === topic && position.offset > 0)
  })
  if (topics.length === 0) return []
  const name = operatorOf(store)
  const read = `${topics.join(' and ')} that ${app} has already read`
  const text = `${name} is new, and would lack the records of ${read}`
  return [{ text, doubt: [name, 'new'], needsInput: true }]
}

/** An aggregation of changes is right only if it has received all of them. */
function oddFollowers(
  flow: Dataflow,
  groups: Node,
  exists: Comparison['exists'],
  stored: Topology,
): Reason[] {
  if (groups.kind !== 'groupBy') return []
  const downstream = reachable([groups], (node) =>
    node.kind === 'aggregate' ? [] : flow.fedBy(node),
  )
  const sums = [...downstream].filter(({ kind }) => kind === 'aggregate')
  // Another process of the same release may still be creating the topics.
  const isCurrent = (one: OperatorState | undefined) => one !== undefined && !one.isRemoved
  const hasRun = exists(groups.follows!.topic) || isCurrent(followerIn(stored, groups))
  const odd = sums.find(
    ({ name, store }) => (exists(store!.changelog) || isCurrent(stored[name!])) !== hasRun,
  )
  const { name } = groups.follows!
  const returned = sums.find((one) => one.name! in stored && hasMissed(stored[one.name!]!))
  if (odd === undefined && hasRun && returned !== undefined) {
    return [missedChanges(name, `for ${returned.name}, since that aggregation was removed`)]
  }
  if (odd === undefined) return []
  const text = hasRun
    ? `${odd.name} is new, but ${name} has already grouped the rows of its table; ` +
      'give it a groupBy with a new name'
    : `${name} is new, so it would add all rows to ${odd.name} again; give that a new name too`
  return [{ text }]
}

/** Describes what the entries of a store depend on. The text is stored, and must not change. */
function describeForm({ store, inputs }: Node): string {
  const tables = inputs.flatMap(({ node, port }) => (port === ROW_CHANGES ? [node.name] : []))
  const from = tables.length === 0 ? '' : ` from ${tables.join(' and ')}`
  if (store === undefined) return `the changes of a table${from}`
  // The entries are stored under the encoded keys, which begin with the ID of their schema.
  const keySchema = store.key.framing ? ` with keys of schema ${store.key.framing.id}` : ''
  if (store.isCopy) return `a copy of ${store.changelog}${keySchema}`
  const { advanceMs = store.sizeMs, sizeMs, key, detail } = store
  return [
    store.form ?? formOf(store),
    advanceMs === sizeMs ? '' : ` every ${advanceMs} ms`,
    store.kind === 'session' ? ` with a gap of ${store.reachMs / 2} ms` : '',
    detail === undefined ? '' : ` ${detail}`,
    from,
    key.name === 'json' ? ' with JSON keys' : keySchema,
  ].join('')
}

function keysOf(node: Node): string {
  const topics = upstreamOf([node]).flatMap(({ source }) => source?.topic.name ?? [])
  return [...new Set(topics)].sort().join(', ')
}
