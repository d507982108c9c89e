/**
 * Decides whether an application may start. A start, `odradek streams describe` and the test driver
 * each gather the facts, and call `verdictOf`.
 *
 * A version with different state waits for an empty group. A check when partitions move would stop
 * the old version only after a canary has done the harm.
 *
 * Invariant: this module is pure.
 */
import { commandOf } from '../../../base/shell-command.ts'
import { CHECKPOINTS, isRepartitionTopic, isTable } from '../../client/admin/stream-topics.ts'
import type { Truncation } from '../../client/fetcher.ts'
import { type Reason, unaccepted } from '../doubts.ts'
import { lostTopic, outOfRange } from '../error-messages.ts'
import { externalTopicsOf, reachable } from '../graph/dataflow.ts'
import { changelogOf, type Definition } from '../graph/definition.ts'
import type { Node } from '../graph/graph.ts'
import type { GroupPosition } from '../predecessors.ts'
import { PENDING_FORM } from '../stores/store-form.ts'
import { mismatchedCounts } from '../topics/partition-counts.ts'
import { type PartitionFacts, resumeAt } from './checkpoints.ts'
import { isStream, type Outline } from './outline.ts'
import {
  compareTopology,
  HANDOVER_KEY,
  idKeyOf,
  inputIdOf,
  type OperatorState,
  type Topology,
  topologyTopicOf,
} from './topology.ts'

export interface Facts {
  readonly outline: Outline
  /** The description of the last version that has started, and the records beside it. */
  readonly stored: Topology
  readonly notes?: ReadonlyMap<string, string>
  readonly positions: readonly GroupPosition[]
  /** False if there is no state yet, whichever topics an administrator has created. */
  readonly hasRun: boolean
  readonly hasCheckpoints: boolean
  /** The input partitions whose offsets are missing, or were not committed by an instance. */
  readonly moved?: readonly PartitionFacts[]
  /** The input partitions that begin after the offset at which an instance has stopped. */
  readonly deleted?: readonly Truncation[]
  /** The IDs of the topics that exist. */
  readonly topicIds: ReadonlyMap<string, string>
  readonly partitionCounts?: ReadonlyMap<string, number>
  /** The compacted topics among those of `copiesOf`. */
  readonly compacted?: readonly string[]
  /** The repartition topics that are no longer read, but have unprocessed records. */
  readonly withRecords: readonly string[]
  /** The stores that have entries, among those of `storesToScan`. */
  readonly withEntries: readonly string[]
  /** Set if the group has members. During a rebalance, their topics are unknown. */
  readonly members?: { readonly topics: readonly string[] | undefined } | undefined
  /** What the stored entries show: functions that have changed, and keys that are misplaced. */
  readonly inEntries?: readonly Reason[]
}

export interface Verdict {
  /** The description to store. */
  readonly topology: Topology
  /** Every reason to stop, including those that the program has accepted. */
  readonly reasons: readonly Reason[]
}

/** Without a program, the verdict is on another start of the last version. */
export function verdictOf(facts: Facts, app?: Definition): Verdict {
  const { outline, stored, positions, hasRun, members } = facts
  const lost = lostTopicsOf(facts)
  const ofState = [...movedOffsets(facts), ...lost.map((one) => lostTopic(outline.name, one))]
  // One command accepts the loss in all partitions.
  if (facts.deleted?.[0]) ofState.push(outOfRange(outline.name, facts.deleted[0], true))
  if (app === undefined) return { topology: stored, reasons: ofState }
  // A lost changelog does not make its operator new.
  const exists = (topic: string) => !hasRun || facts.topicIds.has(topic) || lost.includes(topic)
  const comparison = { stored: hasRun ? stored : {}, exists, positions }
  const { topology, reasons } = compareTopology(app, comparison)
  reasons.unshift(...ofState)
  if (facts.partitionCounts) reasons.push(...mismatchedCounts(app, facts.partitionCounts))
  reasons.push(...(facts.inEntries ?? []), ...droppedTombstones(facts, app))
  // The last version may still finish its work.
  if (members === undefined) reasons.push(...leftovers(facts, topology))
  if (members !== undefined || unaccepted(app, reasons).length > 0)
    reasons.push(...handover(facts, topology))
  return { topology, reasons }
}

/** Returns the first reason for each topic, because one remedy covers all its partitions. */
function movedOffsets(facts: Facts): Reason[] {
  const { outline, moved = [], withEntries } = facts
  const reasons = new Map<string, Reason>()
  for (const one of moved) {
    const result = resumeAt(outline, one)
    if ('text' in result) reasons.getOrInsert(one.found.topic, result)
  }
  const store = outline.stores.find(({ name }) => withEntries.includes(name))
  if (store === undefined || areTrusted(facts)) return [...reasons.values()]
  const text =
    `${outline.name} has state in ${changelogOf(outline.name, store.name)}, but its offsets are ` +
    'missing or were moved, so it may count records twice. If you know where it stopped, set the ' +
    'offsets with `npx odradek group reset`'
  return [{ text, needsInput: true }]
}

type Offsets = Pick<Facts, 'outline' | 'stored' | 'positions' | 'hasCheckpoints'>

/** Without checkpoints, nothing tells in which direction a tool has moved an offset. */
function areTrusted({ outline, stored, positions: all, hasCheckpoints }: Offsets): boolean {
  if (hasCheckpoints) return true
  const { own = [], positions = [] } = Object.groupBy(all, ({ topic }) =>
    isRepartitioned(outline, topic) ? 'own' : 'positions',
  )
  if (stored[CHECKPOINTS] && !stored[CHECKPOINTS].isRemoved) return positions.length > 0
  const current = Object.values(stored).filter(({ isRemoved }) => !isRemoved)
  const needed = current.flatMap(({ keys, sources }) => sources ?? keys.split(', '))
  const isMissing = (topic: string) => !positions.some((one) => one.topic === topic)
  if (needed.some((topic) => isStream(outline.inputs.get(topic)) && isMissing(topic))) return false
  // The coordinator sets an added partition to 0. Repartition topics keep the original count.
  const isAdded = ({ partition, offset }: GroupPosition) =>
    offset === 0 && own.length > 0 && own.every((one) => one.partition < partition)
  // Without transactions, an instance commits no metadata for a partition that has no records.
  return positions.some(({ metadata }) => metadata.startsWith(`${outline.name}-`))
    ? positions.every((one) => !outline.inputs.has(one.topic) || one.metadata || isAdded(one))
    : positions.some(({ metadata }) => metadata)
}

export function isRepartitioned({ name, inputs }: Outline, topic: string): boolean {
  return inputs.has(topic) ? inputs.get(topic) === 'repartition' : isRepartitionTopic(name, topic)
}

/** Returns the stores of which the verdict needs to know whether they have entries. */
export function storesToScan(facts: Offsets): string[] {
  const { stores } = facts.outline
  const dropped = Object.entries(facts.stored).filter(([name, { holdsWork, isRemoved }]) => {
    return holdsWork !== undefined && !isRemoved && !stores.some((one) => one.name === name)
  })
  const unproven = areTrusted(facts) ? [] : stores.filter(({ isCopy }) => !isCopy)
  return [...dropped.map(([name]) => name), ...unproven.map(({ name }) => name)]
}

/** Returns the internal topics of the last version that have been deleted or replaced. */
function lostTopicsOf({ outline, stored, positions, hasRun, notes, topicIds }: Facts): string[] {
  if (!hasRun) return []
  const current = new Map(Object.entries(stored).filter(([, { isRemoved }]) => !isRemoved))
  const used = outline.stores.filter(({ name, isCopy }) => {
    return isCopy ? positions.some(({ loggedAs }) => loggedAs === name) : current.has(name)
  })
  const read = new Set([...current.values()].flatMap(({ keys }) => keys.split(', ')))
  const topics = [
    ...[...read].filter((topic) => outline.inputs.get(topic) === 'repartition'),
    ...used.map(({ name }) => changelogOf(outline.name, name)),
  ]
  const isSame = (topic: string) => notes?.get(idKeyOf(topic)) === topicIds.get(topic)
  // In a restored or mirrored cluster, all topics have new IDs.
  const isOriginal = isSame(topologyTopicOf(outline.name))
  return topics.filter((topic) => {
    return notes?.get(idKeyOf(topic)) && (!topicIds.has(topic) || (isOriginal && !isSame(topic)))
  })
}

/** The operators that drop a tombstone, or let a function drop it. */
const DROPPING = ['stream', 'lookup', 'leftLookup', 'distinct', 'filter', 'flatMap', 'split']
/** The operators with state whose results are copies of their input, besides table followers. */
const COPYING = ['distinct', 'expire', 'joinBy', 'leftJoinBy']

/** Returns the topics whose records are copied to an output topic, but perhaps not tombstones. */
export function copiesOf({ flow }: Definition): (readonly [from: string, to: string])[] {
  const isCopying = ({ kind, store, follows }: Node) =>
    kind !== 'each' && (!store || follows || COPYING.includes(kind))
  const before = (nodes: readonly Node[]) => [
    ...reachable(nodes, (one) => (isCopying(one) ? flow.feedingWithin(one) : [])),
  ]
  return flow.nodes.flatMap((node) => {
    if (node.sink?.isOwn !== false) return []
    const dropping = before([node]).filter(({ kind }) => DROPPING.includes(kind))
    return externalTopicsOf(before(dropping)).map((topic) => [topic, node.sink!.topic] as const)
  })
}

function droppedTombstones({ compacted = [] }: Facts, app: Definition): Reason[] {
  const copies = copiesOf(app).filter((pair) => pair.every((topic) => compacted.includes(topic)))
  return copies.map(([from, to]) => {
    const text =
      `a row that is deleted from the compacted topic ${from} could stay in ${to}, because ` +
      't.stream and the lookup, distinct, filter, flatMap and split of a stream can drop ' +
      'tombstones. Read it with t.table, apply filter, map, join or joinBy to the table, and ' +
      'then write its updates(), which pass a deletion on as a null value'
    return { text, doubt: [to, 'tombstones'] }
  })
}

/** Finds the records and entries that a version would drop, although its results depend on them. */
function leftovers({ outline, stored, withRecords, withEntries }: Facts, next: Topology): Reason[] {
  const app = outline.name
  const remove = (topic: string) => commandOf('npx odradek topic delete', [topic])
  const texts = withRecords.map(
    (topic) =>
      `${app} no longer reads ${topic}, which has records that were never processed. ` +
      'Run the previous program in one process with start({ drain: true }) until it finishes, ' +
      `or discard the records with: ${remove(topic)}`,
  )
  for (const name of withEntries) {
    const { holdsWork } = stored[name] ?? {}
    if (holdsWork === undefined || !next[name]?.isRemoved) continue
    if (holdsWork.follower !== undefined && next[inputIdOf(holdsWork.follower)]?.isRemoved) continue
    const step = holdsWork.remedy + (holdsWork.follower ? '' : ', after the time of any future row')
    texts.push(
      `${app} no longer has the store ${name}, whose entries its results depend on. ` +
        `${step}. To discard the entries, run: ${remove(changelogOf(app, name))}`,
    )
  }
  return texts.map((text) => ({ text }))
}

/** The note that tells the other processes of a version that the group's members are their own. */
export function handoverNoteOf(next: Topology): string {
  const current = Object.entries(next).filter(([, { isRemoved }]) => !isRemoved)
  return JSON.stringify(current.flatMap(([name, { keys }]) => [name, keys]))
}

/**
 * Two versions cannot run together if their operators with state or their repartition topics
 * differ. The group assigns only topics, so one version would process records that the other's
 * state needs, both would write the same store, or one would fill a topic that no one reads.
 */
function handover({ outline, stored, notes, positions, members }: Facts, next: Topology): Reason[] {
  if (positions.length === 0) return []
  const isOwn = notes?.get(HANDOVER_KEY) === handoverNoteOf(next)
  const changed = isOwn ? [] : changedOperators(stored, next, positions)
  const ownOf = (topics: readonly string[]) =>
    new Set(topics.filter((topic) => isRepartitionTopic(outline.name, topic)))
  // During a rebalance, only the offsets tell what the members may read.
  const read = members && (members.topics ?? positions.map(({ topic }) => topic))
  if (read) changed.push(...ownOf(read).symmetricDifference(ownOf([...outline.inputs.keys()])))
  if (changed.length === 0) return []
  const text =
    `This version adds, removes or moves ${changed.join(' and ')}, so it cannot run beside the ` +
    `last one. Stop all processes of ${outline.name} before you start it, in Kubernetes with the ` +
    'strategy Recreate'
  return [{ text, isHandover: true }]
}

/**
 * Returns the operators that only one of two versions has although both read their input, and
 * those that are fed from other topics. Tables and pending records survive a change of owner.
 */
export function changedOperators(
  stored: Topology,
  next: Topology,
  read: readonly { readonly topic: string }[],
): string[] {
  const isRead = (topic: string) => read.some((one) => one.topic === topic)
  const isChanged = (own: OperatorState, before: OperatorState | undefined) => {
    if (own.keys === '' || own.partitionCount || isTable(own.form) || own.form === PENDING_FORM)
      return false
    if (before === undefined || before.isRemoved)
      return !own.isRemoved && (own.sources ?? []).some(isRead)
    if (own.isRemoved) return !own.isUpToDate
    return !before.keys.split(', ').some((topic) => own.keys.split(', ').includes(topic))
  }
  return Object.keys(next).filter((name) => isChanged(next[name]!, stored[name]))
}
