import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { NOT_LEADER_OR_FOLLOWER } from '../../../base/wire/errors.ts'
import { ALLOW_ALL } from '../../client-permissions.ts'
import { FakePartition } from '../testing/fake-partition.ts'
import { batchOf, FakeData } from '../testing/fixture.ts'
import { FetchEntries } from './fetch-entries.ts'
import { FetchPlanner } from './fetch-plan.ts'
import { FetchSession } from './fetch-session.ts'
import { SWEEP_MS } from './session-watch.ts'

const TOPICS = ['a', 'b']

class Scene {
  readonly data = new FakeData()
  readonly entries = new FetchEntries()
  readonly session = new FetchSession({
    id: 1,
    entries: this.entries,
    usesTopicIds: false,
    nowMs: 0,
    seed: 1,
  })
  readonly denied = new Set<string>()
  aclEpoch = 0
  evaluations = 0
  readonly limits = {
    usesTopicIds: false,
    isolation: 'uncommitted' as 'uncommitted' | 'committed',
    rack: '',
    listener: '',
    maxBytes: 1e6,
    isIncremental: true,
    nowMs: 0,
    refusal: 0,
    permissions: {
      ...ALLOW_ALL,
      epoch: () => this.aclEpoch,
      check: (_to: string, _on: string, name = '') =>
        ++this.evaluations > 0 && !this.denied.has(name),
    },
  }
  readonly #planner = new FetchPlanner(this.data)

  constructor(partitions: number) {
    for (const name of TOPICS) {
      for (const { index } of this.data.add(name, partitions).partitions as FakePartition[])
        this.ask(name, index, 0)
    }
  }

  ask(topic: string, index: number, offset: number): void {
    this.entries.ask(this.session.open(topic, index), -1, offset, -1, 1e6)
  }

  plan(how: 'watched' | 'full scan') {
    const limits = { ...this.limits, watch: how === 'watched' ? this.session.watch : undefined }
    const { included } = this.#planner
    this.#planner.plan(this.entries, limits)
    return Array.from({ length: included.count }, (_, i) => {
      const { topicKey, index, error, wantedBytes } = this.#planner.entryAt(i, limits)
      return { topicKey, index, error, wantedBytes }
    })
  }

  /** Responds with the last plan, and lets the consumer read to the end of what it received. */
  respond(): void {
    const { included } = this.#planner
    for (let i = 0; i < included.count; i++) {
      const entry = this.#planner.entryAt(i, { ...this.limits, watch: undefined })
      entry.toldHighWatermark = entry.error === 0 ? entry.partition!.highWatermark : -1
      entry.toldLogStartOffset = entry.error === 0 ? entry.partition!.earliestOffset : -1
      this.entries.remember(included.rowAt(i), entry)
      if (entry.wantedBytes === 0) continue
      this.entries.moveToEnd(included.rowAt(i))
      this.ask(entry.topicKey, entry.index, entry.limitOffset)
    }
  }
}

function write(partition: FakePartition | undefined): void {
  partition?.store(batchOf(1))
  partition?.commit()
}

function change(scene: Scene, random: SimRandom, partitions: number): void {
  const { data, limits, session, denied } = scene
  const [name, index] = [random.pick(TOPICS), random.below(partitions)]
  const topic = data.topic(name)
  const partition = topic?.partitions[index]
  const changes = {
    seek: () => scene.ask(name, index, random.below(3)),
    forget: () => session.forget(name, index),
    forgetTopic() {
      for (let one = 0; one < partitions; one++) session.forget(name, one)
      session.trim()
    },
    leader() {
      if (partition) partition.readerError = random.pick([0, 0, NOT_LEADER_OR_FOLLOWER])
      partition?.commit()
    },
    reassign() {
      if (topic)
        topic.partitions[index] = partition ? undefined : new FakePartition(name, topic.id, index)
      partition?.commit()
    },
    deleteOrCreate() {
      if (!data.topics.delete(name)) data.add(name, partitions)
      for (const one of topic?.partitions ?? []) one?.commit()
    },
    acl() {
      if (!denied.delete(name)) denied.add(name)
      scene.aclEpoch++
    },
    transaction() {
      if (partition) partition.firstUnstableOffset = random.pick([partition.logEndOffset, 1e9])
      write(partition)
    },
    parameters() {
      limits.isolation = random.pick(['committed', 'uncommitted'] as const)
      limits.maxBytes = random.pick([1, 200, 1e6])
    },
    retention() {
      if (partition) partition.logStartOffset = partition.logEndOffset
      limits.nowMs += SWEEP_MS
    },
  }
  if (random.chance(0.3)) random.pick(Object.values(changes))()
  else if (random.chance(0.25)) changes.seek()
  else write(partition)
}

describe('kafka/server/fetch/session-watch', () => {
  it('plans what a full scan plans, in the same order', () => {
    for (const seed of seeds(100)) {
      const random = new SimRandom(seed)
      const partitions = random.pick([2, 6, 40])
      const scene = new Scene(partitions)
      for (let step = 0; step < 60; step++) {
        for (let count = random.below(6); count > 0; count--) change(scene, random, partitions)
        assert.deepEqual(scene.plan('watched'), scene.plan('full scan'), `seed ${seed}/${step}`)
        if (random.chance(0.8)) scene.respond()
      }
    }
  })

  it('allocates no huge index for a large session that forgets all its partitions', () => {
    const { session } = new Scene(40)
    for (const name of TOPICS) for (let index = 0; index < 40; index++) session.forget(name, index)
    const before = process.memoryUsage().arrayBuffers
    session.trim()
    assert.ok(process.memoryUsage().arrayBuffers - before < 1e6)
  })

  it('evaluates no idle partition, and leaves those that nobody fetches', () => {
    const scene = new Scene(500)
    const partitions = scene.data.topic('a')!.partitions as FakePartition[]
    scene.plan('watched')
    scene.respond()
    scene.plan('watched')
    scene.evaluations = 0
    write(partitions[7])
    assert.deepEqual([scene.plan('watched').length, scene.evaluations], [1, 1])
    write(partitions[7])
    assert.deepEqual([partitions[7]!.readers.size, partitions[8]!.readers.size], [0, 1])
    scene.session.close()
    assert.ok(partitions.every(({ readers }) => readers.size === 0))
  })
})
