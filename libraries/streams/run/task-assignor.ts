/**
 * A sticky, cooperative assignor. It assigns tasks, where a task is partition N of a set of
 * co-partitioned topics. Task counts differ by at most one between instances, and each instance
 * keeps its tasks as far as that allows. A task that has to move is revoked before it is assigned
 * to another instance (KIP-429).
 *
 * Streams groups (KIP-1071) are not available on every cluster. With static membership (KIP-345), a
 * process that closes would keep its tasks until its session expired.
 *
 * Invariant: the assignment depends only on the members' subscriptions, not on their order.
 */

import { compile } from '../../../base/wire/compile.ts'
import { array, bool, int16, int32, string, struct } from '../../../base/wire/schema.ts'
import {
  type Assigned,
  type Assignor,
  decodeSubscription,
  encodeSubscription,
  type JoinedMember,
  type Share,
} from '../../client/assignor.ts'
import { groupsOf } from '../graph/dataflow.ts'
import { keyOf } from '../partition.ts'

export interface TaskAssignorOptions {
  /** Identifies this instance, and survives a restart with the same state directory. */
  readonly processId: string
  /** Groups of co-partitioned topics, which are joined or merged. Other topics are independent. */
  readonly together?: readonly (readonly string[])[]
  /** The partitions that this instance owned before a restart, whose state it still has. */
  readonly had?: readonly Assigned[]
}

/** Later versions may append fields, such as racks or the state lag of each task. */
const VERSION = 3
const userData = compile(
  struct({
    version: int16(),
    processId: string(),
    /** Topics are encoded as indexes into the subscription's topic list. */
    together: array({ topics: array(int16()) }),
    had: array({ topic: int16(), partitions: array(int32()) }),
  }),
  { version: 0, isFlexible: false },
)

const assignmentData = compile(struct({ version: int16(), isPassing: bool() }), {
  version: 0,
  isFlexible: false,
})

/** The partitions with the same number in a group of co-partitioned topics. */
interface Task {
  readonly places: readonly Assigned[]
  /** Identifies the group of topics to which the task belongs. */
  readonly kind: number
  readonly takers: ReadonlySet<Member>
  /** The eligible members that owned the task before they restarted. */
  readonly former: readonly Member[]
  /** The current owners of its partitions. There can be several after topic groups are merged. */
  readonly owners: ReadonlySet<Member>
}

/** A group member and its target assignment. */
class Member {
  readonly memberId: string
  readonly topics: ReadonlySet<string>
  readonly together: readonly (readonly string[])[]
  readonly owned: readonly Assigned[]
  readonly generation: number
  readonly tasks = new Set<Task>()
  readonly #had: ReadonlySet<string>
  readonly #kinds = new Map<number, number>()

  constructor({ memberId, metadata }: JoinedMember) {
    const { topics, userData: encoded, owned, generation } = decodeSubscription(metadata)
    const { together, had } = userData.decodeRequest(encoded!)
    this.memberId = memberId
    this.topics = new Set(topics)
    this.together = [...together].map((row) => [...row.topics].map((at) => topics[at]!))
    this.owned = owned
    this.generation = generation
    this.#had = new Set(
      [...had].flatMap(({ topic, partitions }) => {
        return [...partitions].map((partition) => keyOf({ topic: topics[topic]!, partition }))
      }),
    )
  }

  had(places: readonly Assigned[]): boolean {
    return this.#had.size > 0 && places.some((place) => this.#had.has(keyOf(place)))
  }

  /** Returns the number of the member's tasks that belong to a topic group. */
  countOf(kind: number): number {
    return this.#kinds.get(kind) ?? 0
  }

  add(task: Task): void {
    this.tasks.add(task)
    this.#kinds.set(task.kind, this.countOf(task.kind) + 1)
  }

  give(task: Task, to: Member): void {
    this.tasks.delete(task)
    this.#kinds.set(task.kind, this.countOf(task.kind) - 1)
    to.add(task)
  }

  /** Whether this member has at least two more tasks than the other, so that one should move. */
  isBusier(other: Member): boolean {
    return this.tasks.size > other.tasks.size + 1
  }
}

export class TaskAssignor implements Assignor {
  readonly name = 'odradek-streams'
  readonly isCooperative = true
  readonly #options: TaskAssignorOptions

  constructor(options: TaskAssignorOptions) {
    this.#options = options
  }

  subscribe(topics: readonly string[], owned: readonly Assigned[], generation: number): Buffer {
    const { processId, together = [], had = [] } = this.#options
    const inOrder = [...topics].sort()
    const encoded = userData.encode({
      version: VERSION,
      processId,
      together: together.map((row) => ({ topics: row.map((topic) => inOrder.indexOf(topic)) })),
      had: inOrder.map((topic, at) => ({
        topic: at,
        partitions: had.filter((one) => one.topic === topic).map(({ partition }) => partition),
      })),
    })
    return encodeSubscription({ topics: inOrder, userData: encoded, owned, generation })
  }

  assign(joined: readonly JoinedMember[], partitionCounts: ReadonlyMap<string, number>): Share[] {
    const members = joined
      .map((one) => new Member(one))
      .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
    const tasks = tasksOf(members, partitionCounts)
    const free = tasks.filter((task) => {
      const owner = [...task.owners].find((one) => task.takers.has(one))
      owner?.add(task)
      return owner === undefined
    })
    for (const task of free) leastBusy(task).add(task)
    while (balanceOnce(members)) {
      // Repeat until no member has two more tasks than another.
    }
    const shares = members.map((member) => {
      // A task that another member still owns is revoked now and assigned in the next generation.
      const own = [...member.tasks].filter(({ owners }) => {
        return [...owners].every((one) => one === member)
      })
      return { member, own: new Set(own) }
    })
    const isPassing = shares.some(({ member, own }) => own.size < member.tasks.size)
    return shares.map(({ member: { memberId }, own }) => ({
      memberId,
      assigned: tasks.filter((task) => own.has(task)).flatMap(({ places }) => places),
      userData: assignmentData.encode({ version: VERSION, isPassing }),
    }))
  }
}

/** Whether a member is revoking partitions that another will receive in the next generation. */
export function isPassing(userData: Buffer | null): boolean {
  return userData !== null && assignmentData.decodeRequest(userData).isPassing
}

/** Returns the process ID in a subscription, or undefined if the subscription has no user data. */
export function processIdOf(metadata: Buffer): string | undefined {
  const { userData: encoded } = decodeSubscription(metadata)
  return encoded === null ? undefined : userData.decodeRequest(encoded).processId
}

function tasksOf(
  members: readonly Member[],
  partitionCounts: ReadonlyMap<string, number>,
): readonly Task[] {
  const ownersByPartition = ownersOf(members)
  const tasks: Task[] = []
  const add = (topics: readonly string[], kind: number): boolean => {
    const takers = new Set(members.filter((one) => topics.every((topic) => one.topics.has(topic))))
    const countOf = (topic: string) => partitionCounts.get(topic) ?? 0
    const count = takers.size === 0 ? 0 : Math.max(...topics.map(countOf))
    for (let partition = 0; partition < count; partition++) {
      const places = topics
        .filter((topic) => partition < countOf(topic))
        .map((topic) => ({ topic, partition }))
      const owners = new Set(places.flatMap((place) => ownersByPartition.get(keyOf(place)) ?? []))
      const former = [...takers].filter((one) => one.had(places))
      tasks.push({ places, kind, takers, former, owners })
    }
    return takers.size > 0
  }
  let kind = 0
  const subscribed = [...new Set(members.flatMap((one) => [...one.topics]))].sort()
  const coPartitioned = members.flatMap(({ together }) => together)
  for (const topics of groupsOf(subscribed, coPartitioned)) {
    if (add(topics, kind++)) continue
    // During a rolling upgrade, it may be that no member subscribes to all topics of a group.
    for (const topic of topics) add([topic], kind++)
  }
  return tasks
}

/** Maps each partition to the members that claim it in the newest generation, usually one. */
function ownersOf(members: readonly Member[]): ReadonlyMap<string, readonly Member[]> {
  const owners = new Map<string, Member[]>()
  for (const member of members) {
    for (const place of member.owned) {
      const name = keyOf(place)
      const [other] = owners.get(name) ?? []
      if (other === undefined || other.generation < member.generation) owners.set(name, [member])
      else if (other.generation === member.generation) owners.get(name)!.push(member)
    }
  }
  return owners
}

/** Picks the least loaded member, preferring those that may still have the task's state. */
function leastBusy({ takers, former, kind }: Task): Member {
  return (former.length > 0 ? former : [...takers]).reduce((best, one) => {
    const more = one.tasks.size - best.tasks.size || one.countOf(kind) - best.countOf(kind)
    return more < 0 ? one : best
  })
}

/** Moves a task from the most to the least loaded member. Returns false if already balanced. */
function balanceOnce(members: readonly Member[]): boolean {
  const inOrder = members.toSorted((a, b) => b.tasks.size - a.tasks.size)
  let best: { readonly giver: Member; readonly taker: Member; readonly move: Move } | undefined
  for (const giver of inOrder) {
    if (best !== undefined && giver.tasks.size < best.giver.tasks.size) break
    for (const taker of inOrder.toReversed()) {
      if (!giver.isBusier(taker)) break
      if (best !== undefined && taker.tasks.size > best.taker.tasks.size) break
      const move = bestMove(giver, taker)
      if (move !== undefined && move.gain > (best?.move.gain ?? Number.NEGATIVE_INFINITY)) {
        best = { giver, taker, move }
      }
    }
  }
  if (best === undefined) return false
  best.giver.give(best.move.task, best.taker)
  return true
}

interface Move {
  readonly task: Task
  readonly gain: number
}

/** Prefers an unowned task, then one the taker had before, then one nobody else may want back. */
function bestMove(giver: Member, taker: Member): Move | undefined {
  let best: Move | undefined
  const weight = giver.tasks.size + 1
  for (const task of giver.tasks) {
    if (!task.takers.has(taker)) continue
    const isOwn = task.former.includes(taker)
    const preference = (task.owners.size === 0 ? 4 : 0) + (isOwn ? 2 : 0)
    const isWanted = !isOwn && task.former.length > 0
    // Break ties by the topic group in which the giver most exceeds the taker.
    const gain =
      (preference - (isWanted ? 1 : 0)) * weight * 2 +
      giver.countOf(task.kind) -
      taker.countOf(task.kind)
    if (best === undefined || gain > best.gain) best = { task, gain }
  }
  return best
}
