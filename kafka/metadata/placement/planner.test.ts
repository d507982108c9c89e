import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { Layout, type PlacementNode } from './layout.ts'
import { type ExistingTopic, finish, type Plan, placePartitions, planMoves } from './planner.ts'

const MIB = 1024 * 1024
const SEEDS = seeds(150, 1)

const nodesOf = (racks: readonly (string | null)[]): PlacementNode[] =>
  racks.map((rack, at) => ({ id: at + 1, rack, host: `h${at}`, state: 'available' }))
const equalNodes = (count: number) => nodesOf(Array(count).fill(null))

function create(layout: Layout, count: number, replicationFactor: number, random: SimRandom) {
  const placed = placePartitions(layout, { count, replicationFactor, existing: [], random })
  assert.ok(typeof placed !== 'string', String(placed))
  return placed
}

const topicOf = (name: string, lists: readonly (readonly number[])[], size = () => 0) => ({
  name,
  replicationFactor: 0,
  partitions: lists.map((replicas) => ({ replicas, sizeBytes: size(), isPinned: false })),
})

const applied = (topics: readonly ExistingTopic[], plan: Plan): ExistingTopic[] =>
  topics.map((topic, at) => ({
    ...topic,
    partitions: topic.partitions.map((one, index) => ({
      ...one,
      replicas: plan.replicas[at]![index]!,
    })),
  }))

function rebalanced(nodes: PlacementNode[], topics: ExistingTopic[], scope = 'all' as const) {
  return applied(topics, finish(planMoves({ nodes, topics, scope })))
}

const listsOf = (topics: readonly ExistingTopic[]) =>
  topics.flatMap(({ partitions }) => partitions.map(({ replicas }) => replicas))
const countsOf = (nodes: readonly PlacementNode[], ids: readonly number[]) =>
  nodes.map(({ id }) => ids.filter((one) => one === id).length)
const leadersOf = (lists: readonly (readonly number[])[]) => lists.map(([leader]) => leader!)
const spreadOf = (values: readonly number[]) => Math.max(...values) - Math.min(...values)

function copiesBetween(before: readonly ExistingTopic[], after: readonly ExistingTopic[]) {
  const old = listsOf(before)
  return listsOf(after).flatMap((replicas, at) => replicas.filter((id) => !old[at]!.includes(id)))
}

function* subsets<T>(all: readonly T[], size: number): Generator<T[]> {
  if (size === 0) yield []
  else {
    for (const [at, first] of all.entries()) {
      for (const rest of subsets(all.slice(at + 1), size - 1)) yield [first, ...rest]
    }
  }
}

/** Counts the pairs of replicas that share a rack, and then those that share a host. */
function sharing(chosen: readonly PlacementNode[]): number {
  const pairs = [...subsets(chosen, 2)].filter(([a, b]) => a!.rack === b!.rack)
  return pairs.length * 1000 + pairs.filter(([a, b]) => a!.host === b!.host).length
}

/** Compares each partition with the safest of all possible replica sets. */
function assertRackRule(nodes: PlacementNode[], lists: readonly (readonly number[])[], at: string) {
  const best = new Map<number, number>()
  for (const replicas of lists) {
    const { length } = replicas
    if (!best.has(length)) best.set(length, Math.min(...[...subsets(nodes, length)].map(sharing)))
    const chosen = nodes.filter(({ id }) => replicas.includes(id))
    assert.equal(chosen.length, length, `${at}: ${replicas} are distinct nodes`)
    assert.equal(sharing(chosen), best.get(length), `${at}: ${replicas}`)
  }
}

/** Nodes in the same position, such as in one rack on their own hosts, must get the same share. */
function assertEven(nodes: PlacementNode[], topics: readonly ExistingTopic[], at: string) {
  const kindOf = ({ rack, host }: PlacementNode) =>
    nodes.filter((one) => one.host === host).length > 1 ? `${rack} ${host}` : `${rack}`
  for (const kind of new Set(nodes.map(kindOf))) {
    const alike = nodes.filter((one) => kindOf(one) === kind)
    for (const some of [topics, ...topics.map((topic) => [topic])]) {
      const counts = countsOf(alike, listsOf(some).flat())
      assert.ok(spreadOf(counts) <= 1, `${at}: replicas ${counts}`)
    }
  }
}

function randomCluster(random: SimRandom) {
  const racks = random.below(4)
  const hosts = random.below(3) === 0 ? 2 + random.below(3) : 1000
  const nodes = Array.from({ length: 3 + random.below(6) }, (_, at): PlacementNode => {
    const rack = racks === 0 ? null : `r${random.below(racks)}`
    return { id: at + 1, rack, host: `${rack}-${at % hosts}`, state: 'available' }
  })
  const used = nodes.slice(0, 3 + random.below(nodes.length - 2)).map(({ id }) => id)
  const size = () => Math.floor(random.unit() ** 3 * 500 * MIB)
  const topics = Array.from({ length: 1 + random.below(8) }, (_, at) => {
    const length = 1 + random.below(3)
    const lists = Array.from({ length: 1 + random.below(20) }, () => {
      const left = [...used]
      return Array.from({ length }, () => left.splice(random.below(left.length), 1)[0]!)
    })
    return topicOf(`t${at}`, lists, size)
  })
  return { nodes, topics }
}

describe('kafka/metadata/placement/planner', () => {
  it('creates topics under the rack rule, and spreads them evenly', () => {
    for (const seed of SEEDS) {
      const random = new SimRandom(seed)
      const { nodes } = randomCluster(random)
      const layout = new Layout(nodes)
      for (let topic = 0; topic < 3; topic++) {
        const placed = create(layout, 1 + random.below(20), 1 + random.below(3), random)
        assertRackRule(nodes, placed, `seed ${seed}`)
        assertEven(nodes, [topicOf('t', placed)], `seed ${seed}`)
        assert.ok(spreadOf(countsOf(nodes, leadersOf(placed))) <= 1, `seed ${seed}: leaders`)
      }
    }
  })

  it('keeps a cluster even while many small topics are created', () => {
    const nodes = equalNodes(5)
    const layout = new Layout(nodes)
    const random = new SimRandom(SEED)
    const lists = Array.from({ length: 100 }, () => create(layout, 1, 3, random)).flat()
    assert.ok(spreadOf(countsOf(nodes, lists.flat())) <= 1)
    assert.ok(spreadOf(countsOf(nodes, leadersOf(lists))) <= 2)
  })

  it('spreads the successors of a leader over the other nodes', () => {
    const layout = new Layout(nodesOf(['a', 'b', 'c', 'a', 'b', 'c']))
    const led = create(layout, 120, 3, new SimRandom(3)).filter(([leader]) => leader === 1)
    assert.deepEqual([...new Set(led.map(([, second]) => second))].sort(), [2, 3, 5, 6])
  })

  it('uses a node that is down, and then a dedicated controller, only as a last resort', () => {
    const states = ['dedicated', 'down', 'leaving', 'available', 'available'] as const
    const nodes = equalNodes(5).map((node, at) => ({ ...node, state: states[at]! }))
    const place = (replicationFactor: number, some = nodes) => {
      const request = { count: 1, replicationFactor, existing: [], random: new SimRandom(1) }
      return placePartitions(new Layout(some), request)
    }
    assert.deepEqual([...place(2)[0]!].sort(), [4, 5])
    assert.deepEqual(place(4)[0]!.slice(2), [2, 1])
    assert.match(String(place(5)), /only 4 broker\(s\) are registered/)
    assert.match(String(place(1, nodes.slice(0, 3))), /All brokers are currently fenced/)
  })

  it('rebalances any cluster under the rack rule, after which nothing is left to do', () => {
    // With the last seed, an exchange of bytes allows a move that the rack rule had blocked.
    for (const seed of [...SEEDS, 358115168]) {
      const { nodes, topics } = randomCluster(new SimRandom(seed))
      const after = rebalanced(nodes, topics)
      const lengths = (all: ExistingTopic[]) => listsOf(all).map(({ length }) => length)
      assert.deepEqual(lengths(after), lengths(topics))
      assertRackRule(nodes, listsOf(after), `seed ${seed}`)
      assertEven(nodes, after, `seed ${seed}`)
      const leaders = countsOf(nodes, leadersOf(listsOf(after)))
      // With fewer than three replicas, a topic can leave no choice of leader.
      const rigid = after.filter(({ partitions }) => partitions[0]!.replicas.length < 3).length
      assert.ok(spreadOf(leaders) <= 1 + rigid, `seed ${seed}: leaders ${leaders}`)
      assert.deepEqual(listsOf(rebalanced(nodes, after)), listsOf(after), `seed ${seed}`)
    }
  })

  it('copies at most one replica more than the share of a new node', () => {
    for (const seed of SEEDS) {
      const random = new SimRandom(seed)
      const nodes = equalNodes(4 + random.below(5))
      const layout = new Layout(nodes.slice(0, -1))
      const created = Array.from({ length: 1 + random.below(6) }, (_, at) =>
        topicOf(`t${at}`, create(layout, 1 + random.below(30), 3, random)),
      )
      const topics = rebalanced(nodes.slice(0, -1), created)
      const copies = copiesBetween(topics, rebalanced(nodes, topics))
      const share = Math.ceil(listsOf(topics).flat().length / nodes.length)
      assert.ok(copies.length <= share + 1, `seed ${seed}: ${copies}`)
    }
  })

  it('empties a node under the rack rule, and moves nothing else', () => {
    for (const seed of SEEDS) {
      const random = new SimRandom(seed)
      const cluster = seed === 1 ? undefined : randomCluster(random)
      const all = cluster?.nodes ?? nodesOf(['a', 'b', 'c', 'c', 'a'])
      if (all.length < 4) continue
      const topics = cluster?.topics ?? [topicOf('t', create(new Layout(all), 12, 3, random))]
      const before = rebalanced(all, topics)
      const nodes = all.map((one) => (one.id === 3 ? { ...one, state: 'leaving' as const } : one))
      const after = applied(before, finish(planMoves({ nodes, topics: before, scope: 'leaving' })))
      const others = all.filter(({ id }) => id !== 3)
      assertRackRule(others, listsOf(after), `seed ${seed}`)
      const held = listsOf(before).filter((replicas) => replicas.includes(3))
      assert.equal(copiesBetween(before, after).length, held.length, `seed ${seed}`)
    }
  })

  it('evens out disk usage where the numbers of replicas are already even', () => {
    const nodes = equalNodes(4)
    const topics = Array.from({ length: 40 }, (_, at) => {
      const isLarge = at % 2 === 0
      return topicOf(`t${at}`, [isLarge ? [1, 2] : [3, 4]], () => (isLarge ? 100 : 1) * MIB)
    })
    const partitions = rebalanced(nodes, topics).flatMap((topic) => topic.partitions)
    const bytes = nodes.map(({ id }) =>
      partitions.reduce((sum, one) => sum + (one.replicas.includes(id) ? one.sizeBytes : 0), 0),
    )
    assert.ok(spreadOf(bytes) <= 200 * MIB, String(bytes))
  })

  it('adds replicas as far as there are nodes, and otherwise leaves pinned partitions', () => {
    const partitions = Array(4).fill({ replicas: [1], sizeBytes: 0, isPinned: true })
    const planned = (replicationFactor: number) =>
      listsOf(rebalanced(equalNodes(3), [{ name: 't', replicationFactor, partitions }]))
    assert.deepEqual(planned(1), [[1], [1], [1], [1]])
    assert.deepEqual(
      planned(5).map(({ length }) => length),
      [3, 3, 3, 3],
    )
  })
})
