/** Checks consumer groups: one owner per partition and generation, and durable commits. */
import {
  type Assign,
  type Bookmark,
  type Commit,
  entriesOf,
  type Fault,
  type History,
  type Violation,
} from './history.ts'
import { indexPartitions } from './log-index.ts'
import { trimmedTo, trimsOf } from './trims.ts'

/** The default of `offsets.retention.check.interval.ms`. No group can expire before this time. */
const GROUP_EXPIRY_MS = 600_000
const GROUP_EXPIRY = 'group-expiry'

/** Returns the marker for the history of a run that has another value of that setting. */
export function groupExpiry(atMs: number): Fault {
  return { op: 'fault', name: GROUP_EXPIRY, target: 'all', atMs, forMs: 0 }
}

/** An assignment, tagged with the incarnation of its group. */
interface Assignment extends Assign {
  readonly incarnation: number
}

/**
 * Returns the assignments in order of completion. An empty group without committed offsets
 * eventually expires, and its next incarnation starts again at generation 1.
 */
function assignmentsOf(history: History): Assignment[] {
  const keptSinceMs = keptSince(history)
  const marker = entriesOf(history, 'fault').find(({ name }) => name === GROUP_EXPIRY)
  const last = new Map<string, Assignment>()
  // Generation -1 means that the member was removed before it had fetched its committed offsets.
  const inOrder = entriesOf(history, 'assign')
    .filter(({ generation }) => generation >= 0)
    .sort((a, b) => a.endMs! - b.endMs!)
  return inOrder.map((assign) => {
    const { group, startMs, endMs } = assign
    const before = last.get(group)
    const isExpired =
      endMs! >= (marker?.atMs ?? GROUP_EXPIRY_MS) &&
      (keptSinceMs.get(group) ?? Number.POSITIVE_INFINITY) >= startMs &&
      hasRestarted(assign, before)
    const assignment = { ...assign, incarnation: (before?.incarnation ?? 1) + (isExpired ? 1 : 0) }
    last.set(group, assignment)
    return assignment
  })
}

/**
 * Returns the time after which each group cannot have expired. A successful commit keeps the group,
 * and also proves that its member has been in the group since it received that assignment.
 */
function keptSince(history: History): Map<string, number> {
  const timeOf = (entry: Assign | Commit) => (entry.op === 'assign' ? entry.endMs! : entry.startMs)
  const commits = entriesOf(history, 'commit').filter(({ outcome }) => outcome === 'ok')
  const inOrder = [...entriesOf(history, 'assign'), ...commits].sort(
    (a, b) => timeOf(a) - timeOf(b),
  )
  const latest = new Map<string, Assign>()
  const sinceMs = new Map<string, number>()
  for (const entry of inOrder) {
    const { group, member, generation } = entry
    const key = `${group} ${member}`
    if (entry.op === 'assign') {
      latest.set(key, entry)
      continue
    }
    const assign = latest.get(key)
    const { endMs } = assign?.generation === generation ? assign : entry
    sinceMs.set(group, Math.min(endMs!, sinceMs.get(group) ?? Number.POSITIVE_INFINITY))
  }
  return sinceMs
}

/**
 * Returns whether the group has expired and been recreated between two assignments. That is the
 * case if the generation decreased, or if a later join got the same generation again.
 */
function hasRestarted({ generation, startMs }: Assign, before: Assign | undefined): boolean {
  if (before === undefined) return false
  return generation === before.generation ? startMs > before.endMs! : generation < before.generation
}

export function doubleOwners(history: History): Violation[] {
  const violations: Violation[] = []
  const owners = new Map<string, string>()
  for (const { group, incarnation, generation, member, instance, owned } of assignmentsOf(
    history,
  )) {
    const who = instance ?? member
    for (const { topic, partition } of owned) {
      const where = `group ${group}, generation ${generation}, ${topic}-${partition}`
      const key = `${incarnation} ${where}`
      const owner = owners.get(key)
      if (owner !== undefined && owner !== who) {
        const message = `${where} is assigned to both ${owner} and ${who}`
        violations.push({ checker: 'double-owner', message })
      }
      owners.set(key, who)
    }
  }
  return violations
}

/**
 * A fetched committed offset must be at least as high as every earlier commit, whether the
 * partition's new owner or a lag monitor fetches it. This holds because members only move forward,
 * and members of old generations are fenced.
 */
export function commitsThatRegress(history: History): Violation[] {
  const violations: Violation[] = []
  const commits = entriesOf(history, 'commit')
    .filter(({ outcome }) => outcome === 'ok')
    .sort((a, b) => a.endMs! - b.endMs!)
  const fetches = [
    ...entriesOf(history, 'assign').map(({ group, owned, startMs, client }) => {
      return { group, offsets: owned, startMs, client }
    }),
    ...entriesOf(history, 'committed'),
  ].sort((a, b) => a.startMs - b.startMs)
  const highest = new Map<string, { offset: number; commit: Commit }>()
  let ended = 0
  for (const { group, offsets, startMs, client } of fetches) {
    for (; ended < commits.length && commits[ended]!.endMs! < startMs; ended++) {
      remember(highest, commits[ended]!)
    }
    for (const { topic, partition, offset } of offsets) {
      const committed = highest.get(`${group}/${topic}/${partition}`)
      if (committed === undefined || committed.offset <= offset) continue
      const message =
        `group ${group}, ${topic}-${partition}: offset ${committed.offset} was committed at ` +
        `${committed.commit.endMs} ms, but ${client} fetched ${offset} in a request sent at ` +
        `${startMs} ms`
      violations.push({ checker: 'offset-commit-regress', message })
    }
  }
  return violations
}

/**
 * Once any member has its assignment for a generation, commits from earlier generations must be
 * rejected. Otherwise a removed member could rewind the new owner's offsets.
 */
export function staleCommits(history: History): Violation[] {
  const violations: Violation[] = []
  const assignments = assignmentsOf(history)
  const newest = new Map<string, Assignment>()
  let ended = 0
  for (const commit of entriesOf(history, 'commit').sort((a, b) => a.startMs - b.startMs)) {
    for (; ended < assignments.length && assignments[ended]!.endMs! < commit.startMs; ended++) {
      const assignment = assignments[ended]!
      const before = newest.get(assignment.group)
      const isNewer =
        before === undefined ||
        assignment.incarnation > before.incarnation ||
        (assignment.incarnation === before.incarnation && assignment.generation > before.generation)
      if (isNewer) newest.set(assignment.group, assignment)
    }
    const assignment = newest.get(commit.group)
    if (commit.outcome !== 'ok' || assignment === undefined) continue
    if (commit.generation >= assignment.generation) continue
    const message =
      `group ${commit.group}: ${commit.client} committed in generation ${commit.generation} ` +
      `at ${commit.startMs} ms, after ${assignment.client} received its assignment for ` +
      `generation ${assignment.generation} at ${assignment.endMs} ms`
    violations.push({ checker: 'stale-commit', message })
  }
  return violations
}

/** A group of `odradek/client` must have processed every record below its committed offset. */
export function unprocessedCommits(history: History): Violation[] {
  const violations: Violation[] = []
  const partitions = indexPartitions(history)
  const trims = trimsOf(history)
  const groups = new Set(entriesOf(history, 'poll').map(({ processedBy }) => processedBy))
  for (const { group, offsets, endMs } of entriesOf(history, 'committed')) {
    if (!groups.has(group)) continue
    for (const { topic, partition, offset: committed } of offsets) {
      const name = `${topic}-${partition}`
      const { polls = [], seenAt = [] } = partitions.get(name) ?? {}
      const own = polls.filter((one) => one.processedBy === group && one.endMs! <= endMs!)
      const processed = new Set(own.flatMap(({ records }) => records.map(([offset]) => offset)))
      const start = trimmedTo(trims.get(name) ?? [], endMs!)
      const skipped = [...seenAt].find(
        ([at]) => at >= start && at < committed && !processed.has(at),
      )
      if (skipped === undefined) continue
      const message =
        `group ${group}, ${name}: offset ${committed} was committed by ${endMs} ms, but no ` +
        `member had processed ${skipped[1].value} at ${skipped[0]}`
      violations.push({ checker: 'unprocessed-commit', message })
    }
  }
  return violations
}

/** An offset committed to a group without members must remain until it is deleted. */
export function wrongBookmarks(history: History): Violation[] {
  const violations: Violation[] = []
  const last = new Map<string, Bookmark>()
  for (const entry of entriesOf(history, 'bookmark')) {
    const { group, did, offset, client } = entry
    if (did !== 'look') last.set(group, entry)
    const before = last.get(group)
    if (did !== 'look' || entry.outcome !== 'ok') continue
    if (before !== undefined && before.outcome !== 'ok') continue
    const expected = before?.offset ?? -1
    if (offset === expected) continue
    const message =
      `group ${group}: ${client} fetched offset ${offset} at ${entry.endMs} ms, expected ` +
      `${expected} (unchanged since ${before?.endMs ?? 0} ms)`
    violations.push({ checker: 'wrong-bookmark', message })
  }
  return violations
}

function remember(highest: Map<string, { offset: number; commit: Commit }>, commit: Commit): void {
  for (const { topic, partition, offset } of commit.offsets) {
    const key = `${commit.group}/${topic}/${partition}`
    const before = highest.get(key)
    if (before === undefined || before.offset < offset) highest.set(key, { offset, commit })
  }
}
