/** Checks the assignment in each generation while instances join and leave at random. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { workOf } from '../../../base/testing/work.ts'
import type { Assigned } from '../../client/assignor.ts'
import { processIdOf, TaskAssignor } from './task-assignor.ts'

const SEEDS = seeds(shortOrLong(20, 50))
const STEPS = 12
/** One generation revokes tasks, the next assigns them, and the third changes nothing. */
const ROUNDS_MAX = 3

const nameOf = ({ topic, partition }: Assigned) => `${topic}-${partition}`

interface Process {
  readonly memberId: string
  readonly assignor: TaskAssignor
  readonly topics: readonly string[]
  owned: readonly Assigned[]
  generation: number
}

interface Shape {
  readonly counts: ReadonlyMap<string, number>
  readonly together: readonly (readonly string[])[]
}

class Group {
  readonly random: SimRandom
  readonly shape: Shape
  processes: Process[] = []
  #generation = 0
  #members = 0

  constructor(random: SimRandom, shape: Shape) {
    this.random = random
    this.shape = shape
  }

  join(processId: string, had: readonly Assigned[] = [], shape = this.shape): Process {
    // Member IDs are in random order.
    const memberId = `${this.random.below(1000)}-${this.#members++}`
    const assignor = new TaskAssignor({ processId, had, together: shape.together })
    const topics = [...shape.counts.keys()]
    const process = { memberId, assignor, topics, owned: [], generation: -1 }
    this.processes.push(process)
    return process
  }

  leave(process: Process): void {
    this.processes = this.processes.filter((one) => one !== process)
  }

  /** Runs one generation. Returns true if nothing changed. */
  round(): boolean {
    const joined = this.processes.map(({ assignor, memberId, topics, owned, generation }) => {
      return { memberId, metadata: assignor.subscribe(topics, owned, generation) }
    })
    const [first] = this.processes
    const shares = first!.assignor.assign(joined, this.shape.counts)
    assert.deepEqual(
      first!.assignor.assign(joined.toReversed(), this.shape.counts),
      shares,
      'the order of the members does not matter',
    )
    const before = new Map(
      this.processes.flatMap(({ memberId, owned }) => owned.map((one) => [nameOf(one), memberId])),
    )
    this.#generation++
    let isSame = true
    for (const process of this.processes) {
      const { assigned } = shares.find(({ memberId }) => memberId === process.memberId)!
      for (const place of assigned) {
        const owner = before.get(nameOf(place)) ?? process.memberId
        assert.equal(owner, process.memberId, `${nameOf(place)} must be revoked first`)
      }
      const names = assigned.map(nameOf).sort().join()
      if (names !== process.owned.map(nameOf).sort().join()) isSame = false
      process.owned = assigned
      process.generation = this.#generation
    }
    return isSame
  }

  settle(): void {
    for (let round = 0; !this.round(); round++) assert.ok(round < ROUNDS_MAX, 'it settles')
  }

  /** Maps each task to its owner. */
  owners(): Map<string, string> {
    const { counts, together } = this.shape
    const owners = new Map<string, string>()
    for (const { memberId, owned } of this.processes) {
      for (const { topic, partition } of owned) {
        const row = together.find((one) => one.includes(topic)) ?? [topic]
        const task = `${[...row].sort().join('+')} ${partition}`
        assert.equal(owners.get(task) ?? memberId, memberId, `${task} must have one owner`)
        owners.set(task, memberId)
      }
    }
    const all = this.processes.flatMap(({ owned }) => owned.map(nameOf))
    const wanted = [...counts].flatMap(([topic, count]) => {
      return Array.from({ length: count }, (_, partition) => nameOf({ topic, partition }))
    })
    assert.deepEqual(all.sort(), wanted.sort(), 'each partition is read, once')
    return owners
  }
}

function shapeOf(random: SimRandom): Shape {
  const counts = new Map<string, number>()
  const together: string[][] = []
  for (let row = 0; row < 1 + random.below(3); row++) {
    const count = 1 + random.below(12)
    const topics = Array.from({ length: 1 + random.below(3) }, (_, at) => `topic-${row}-${at}`)
    for (const topic of topics) counts.set(topic, count)
    if (topics.length > 1) together.push(topics)
  }
  return { counts, together }
}

function sizesOf(owners: ReadonlyMap<string, string>, processes: readonly Process[]): number[] {
  return processes.map(
    ({ memberId }) => [...owners.values()].filter((one) => one === memberId).length,
  )
}

/** Returns the minimum number of tasks that must move for a balanced assignment. */
function fewestMoves(sizes: readonly number[], total: number): number {
  const least = Math.floor(total / sizes.length)
  const extra = total % sizes.length
  const inOrder = sizes.toSorted((a, b) => b - a)
  return inOrder.reduce(
    (sum, size, at) => sum + Math.max(0, size - least - (at < extra ? 1 : 0)),
    0,
  )
}

describe('libraries/streams/task-assignor', () => {
  it('balances tasks with the minimum number of moves', () => {
    for (const seed of SEEDS) {
      const random = new SimRandom(seed)
      const group = new Group(random, shapeOf(random))
      try {
        group.join('first')
        group.settle()
        for (let step = 0; step < STEPS; step++) {
          const before = group.owners()
          for (let joins = random.below(3); joins > 0; joins--) {
            const all = group.processes.flatMap(({ owned }) => owned)
            const had = all.filter(() => random.chance(0.3))
            group.join(`process-${step}`, had)
          }
          for (let leaves = random.below(3); leaves > 0 && group.processes.length > 1; leaves--) {
            group.leave(group.processes[random.below(group.processes.length)]!)
          }
          const fewest = fewestMoves(sizesOf(before, group.processes), before.size)
          group.settle()
          const owners = group.owners()
          const sizes = sizesOf(owners, group.processes)
          assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1, `as much: ${sizes}`)
          const moved = [...before].filter(([task, owner]) => {
            const isThere = group.processes.some(({ memberId }) => memberId === owner)
            return isThere && owners.get(task) !== owner
          })
          assert.ok(moved.length <= fewest, `${moved.length} moved, ${fewest} had to`)
        }
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error })
      }
    }
  })

  it('gives a restarted instance its previous tasks', () => {
    for (const seed of SEEDS) {
      const random = new SimRandom(seed)
      const group = new Group(random, shapeOf(random))
      for (let at = 0; at < 2 + random.below(4); at++) group.join(`process-${at}`)
      group.settle()
      const killed = group.processes.filter(() => random.chance(0.5))
      for (const one of killed) group.leave(one)
      // Either other instances have taken over, or the restart has gone unnoticed.
      const isNoticed = random.chance(0.5) && group.processes.length > 0
      if (isNoticed) group.settle()
      const back = killed.map((one) => ({ one, now: group.join('same', one.owned) }))
      group.settle()
      const tasks = group.owners().size
      for (const { one, now } of back) {
        const had = new Set(one.owned.map(nameOf))
        const others = now.owned.filter((place) => !had.has(nameOf(place)))
        const kinds = group.shape.counts.size
        // The count may differ by one if the tasks do not divide evenly.
        const most = isNoticed && tasks % group.processes.length > 0 ? kinds : 0
        assert.ok(others.length <= most, `seed ${seed}: ${others.map(nameOf)} beside ${[...had]}`)
      }
    }
  })

  it('co-locates topics that a new release joins', () => {
    const random = new SimRandom(SEED)
    const counts = new Map([
      ['orders', 4],
      ['users', 4],
    ])
    const group = new Group(random, { counts, together: [['orders', 'users']] })
    const apart = { counts, together: [] }
    const old = [group.join('a', [], apart), group.join('b', [], apart)]
    group.settle()
    for (const one of old) {
      group.leave(one)
      group.join('new')
      group.settle()
      group.owners()
    }
  })

  it('assigns a topic only to its subscribers during a rolling upgrade', () => {
    const random = new SimRandom(SEED)
    const counts = new Map([
      ['orders', 4],
      ['users', 4],
    ])
    const group = new Group(random, { counts, together: [] })
    group.join('old', [], { counts: new Map([['orders', 4]]), together: [] })
    const next = group.join('new')
    group.settle()
    assert.equal(next.owned.filter(({ topic }) => topic === 'users').length, 4)
    group.owners()
  })

  it('includes the process ID in the subscription', () => {
    const assignor = new TaskAssignor({ processId: 'abc' })
    assert.equal(processIdOf(assignor.subscribe(['orders'], [], -1)), 'abc')
  })

  it('assigns many partitions without scanning all of them for each one', async () => {
    const count = 10_000
    const shape = { counts: new Map([['orders', count]]), together: [] }
    const group = new Group(new SimRandom(3), shape)
    for (let at = 0; at < 50; at++) group.join(`process-${at}`)
    group.settle()
    group.join('late')
    // Only a task that moves may cost a scan, and one in 51 does.
    const perPartition = (await workOf(() => group.round())) / count
    assert.ok(perPartition < count / 5, `${perPartition} steps for each partition`)
  })
})
