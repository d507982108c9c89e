/**
 * The log directories of one machine in the controller model. Between runs they are removed, put
 * back, replaced, restored from copies or corrupted. Each run reports its replicas as a real node
 * would (see replica-facts.ts).
 */
import { assert } from '../../../base/assert.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import type { BrokerImage, MetadataImage } from '../image/image.ts'
import { isCounted } from '../partitions/partition-change.ts'
import type { ReplicaGroup } from '../partitions/replica-apis.ts'
import { isLogGone, knownDirectory, stateOfLog } from '../partitions/replica-facts.ts'

export type Log = readonly number[]

interface Directory {
  readonly id: string
  readonly logs: Map<string, Log>
  /** Number of records in each log that the checkpoint files know to be committed. */
  readonly remembered: Map<string, number>
  /** Broker epoch of the last run that used the directory, or -1. */
  lastRun: number
}

const NOTHING: Log = []

export class ModelDisks {
  readonly #random: SimRandom
  readonly #newId: () => string
  #present: Directory[]
  #shelf: Directory[] = []
  #copies: Directory[] = []
  #knownIds: ReadonlySet<string> = new Set()
  #goneIds: ReadonlySet<string> = new Set()
  /** Broker epoch of the last known run before this one. */
  #lastRun = -1
  #hasReported = false
  /** The directories of that run, if the metadata knows them. */
  #lastIds: readonly string[] | undefined
  /** Missing logs that the metadata relies on, with the leader epoch in which each was reported. */
  readonly #awaited = new Map<string, number>()

  constructor(random: SimRandom, newId: () => string) {
    this.#random = random
    this.#newId = newId
    this.#present = [this.#newDirectory(), this.#newDirectory()]
  }

  #newDirectory(): Directory {
    return { id: this.#newId(), logs: new Map(), remembered: new Map(), lastRun: -1 }
  }

  get ids(): string[] {
    return this.#present.map(({ id }) => id)
  }

  log(key: string): Log {
    return this.#present.find(({ logs }) => logs.has(key))?.logs.get(key) ?? NOTHING
  }

  /** Returns true if the replica is online and can accept records. */
  serves(key: string): boolean {
    return !this.#awaited.has(key)
  }

  write(key: string, log: Log): void {
    const directory =
      this.#present.find(({ logs }) => logs.has(key)) ?? this.#random.pick(this.#present)
    directory.logs.set(key, log)
    const remembered = directory.remembered.get(key)
    if (remembered !== undefined && remembered > log.length) {
      directory.remembered.set(key, log.length)
    }
  }

  /** Deletes a replica that was reassigned to another broker. */
  drop(key: string): void {
    for (const { logs, remembered } of [...this.#present, ...this.#shelf, ...this.#copies]) {
      logs.delete(key)
      remembered.delete(key)
    }
    this.#awaited.delete(key)
  }

  /** Truncates a log, as a crash would. */
  cut(key: string, length: number): void {
    for (const { logs } of this.#present) {
      const log = logs.get(key)
      if (log !== undefined) logs.set(key, log.slice(0, length))
    }
  }

  /** `committed` returns how many records of a log are known to be committed. */
  checkpoint(committed: (key: string, log: Log) => number): void {
    for (const { logs, remembered } of this.#present) {
      for (const [key, log] of logs) {
        // A node updates its high watermarks on disk only once it has reported its replicas.
        if (!this.#hasReported && log.length < (remembered.get(key) ?? 0)) continue
        remembered.set(key, committed(key, log))
      }
    }
  }

  /** Permanently loses all directories. */
  wipe(): void {
    this.#present = [this.#newDirectory()]
    this.#shelf = []
    this.#copies = []
  }

  /** Applies a random operator action or accident between runs, and returns its name. */
  change(registered: BrokerImage | undefined): string {
    const acts = {
      'take out': () => {
        if (this.#present.length > 1) this.#shelf.push(this.#take(this.#present))
      },
      'put back': () => {
        if (this.#shelf.length > 0) this.#present.unshift(this.#take(this.#shelf))
      },
      add: () => {
        if (this.#present.length < 3) this.#present.push(this.#newDirectory())
      },
      copy: () => {
        const { id, logs, remembered, lastRun } = this.#random.pick(this.#present)
        this.#copies = this.#copies.filter((one) => one.id !== id)
        this.#copies.push({ id, logs: new Map(logs), remembered: new Map(remembered), lastRun })
      },
      restore: () => this.#restore(registered),
      'lose a folder': () => this.#harm((logs, key) => logs.delete(key)),
      shorten: () => this.#harm((logs, key, log) => logs.set(key, log.slice(0, -1))),
    }
    const names = Object.keys(acts) as (keyof typeof acts)[]
    const name = this.#random.pick(names)
    acts[name]()
    return name
  }

  #take(from: Directory[]): Directory {
    const [taken] = from.splice(this.#random.below(from.length), 1)
    assert(taken !== undefined, 'there is one')
    return taken
  }

  /**
   * Restores a directory from a copy taken before the last run. Newer copies are not used, because
   * only a follower's report (leader-objections.ts) would detect them.
   */
  #restore(registered: BrokerImage | undefined): void {
    const at = this.#copies.findIndex(({ id, lastRun }) => {
      const isKnown = registered !== undefined && lastRun >= 0 && registered.epoch > lastRun
      return isKnown && this.#present.some((one) => one.id === id)
    })
    const [copy] = at === -1 ? [] : this.#copies.splice(at, 1)
    if (copy !== undefined)
      this.#present = this.#present.map((one) => (one.id === copy.id ? copy : one))
  }

  /** Corrupts a log whose checkpoint will reveal the loss. */
  #harm(harm: (logs: Map<string, Log>, key: string, log: Log) => void): void {
    const directory = this.#random.pick(this.#present)
    const known = [...directory.logs].filter(([key, log]) => {
      return log.length > 0 && (directory.remembered.get(key) ?? 0) === log.length
    })
    if (known.length === 0) return
    const [key, log] = this.#random.pick(known)
    harm(directory.logs, key, log)
  }

  /** Starts a run. Of two copies of a log, the one from the later run wins. */
  begin(registered: BrokerImage | undefined): void {
    this.#lastRun = registered?.epoch ?? Math.max(...this.#present.map(({ lastRun }) => lastRun))
    this.#lastIds = registered?.logDirs
    this.#awaited.clear()
    this.#hasReported = false
    const isNewer = (one: Directory, other: Directory, key: string) =>
      one.lastRun === other.lastRun
        ? one.logs.get(key)!.length > other.logs.get(key)!.length
        : one.lastRun > other.lastRun
    for (const key of new Set(this.#present.flatMap(({ logs }) => [...logs.keys()]))) {
      const copies = this.#present.filter(({ logs }) => logs.has(key))
      const best = copies.reduce((found, one) => (isNewer(one, found, key) ? one : found))
      for (const one of this.#present) {
        if (one === best) continue
        one.logs.delete(key)
        one.remembered.delete(key)
      }
    }
    const known = [...this.#knownIds, ...(registered?.logDirs ?? [])]
    this.#goneIds = new Set(known.filter((id) => !this.ids.includes(id)))
    this.#knownIds = new Set([...this.ids, ...this.#goneIds])
  }

  #isOld({ lastRun }: Directory): boolean {
    return lastRun >= 0 && this.#lastRun > lastRun
  }

  /** Returns the replica report that the process sends after registering. */
  findings(image: MetadataImage, nodeId: number, isCut: boolean): ReplicaGroup[] {
    const old = this.#present.filter((one) => this.#isOld(one)).map(({ id }) => id)
    const suspectIds = new Set([...this.#goneIds, ...old])
    const facts = { nodeId, directoryIds: new Set(this.ids), suspectIds }
    const groups: ReplicaGroup[] = []
    for (const topic of image.topics.values()) {
      for (const partition of topic.partitions) {
        if (!partition.replicas.includes(nodeId)) continue
        const key = `${topic.id}/${partition.index}`
        const place = { topicId: topic.id, partitionIndexes: [partition.index] }
        const directory = this.#present.find(({ logs }) => logs.has(key))
        if (directory === undefined) {
          const isRemembered = this.#present.some(({ remembered }) => remembered.has(key))
          if (!isLogGone(partition, facts, isRemembered)) continue
          const [gone = ''] = isRemembered ? [] : this.#goneIds
          groups.push({ ...place, state: 'missing', directoryId: gone })
          this.#awaited.set(key, Number.POSITIVE_INFINITY)
          continue
        }
        const { id: directoryId } = directory
        const isOld = this.#isOld(directory)
        const wasAbsent = isOld && this.#lastIds?.includes(directoryId) === false
        const isShort = directory.logs.get(key)!.length < (directory.remembered.get(key) ?? 0)
        const log = { directoryId, isOld, wasAbsent, isShort, isCut }
        const state = stateOfLog(partition, facts, log)
        if (state === 'whole' && knownDirectory(partition, nodeId) === directoryId) continue
        groups.push({ ...place, state, directoryId })
      }
    }
    return groups
  }

  /** Called once the controller has accepted the report. */
  settle(image: MetadataImage, nodeId: number): void {
    const { epoch } = image.brokers.get(nodeId)!
    this.#hasReported = true
    for (const directory of this.#present) directory.lastRun = epoch
    this.#knownIds = new Set(this.ids)
    for (const key of this.#awaited.keys()) {
      this.#present[0]!.remembered.set(key, 0)
      const [topicId, index] = key.split('/')
      const partition = image.topics.get(image.topicNames.get(topicId!)!)!.partitions[
        Number(index)
      ]!
      this.#awaited.set(key, partition.leaderEpoch)
    }
    this.follow(image, nodeId)
  }

  /**
   * Lets a replica whose log is missing start again with an empty one, once the metadata no longer
   * relies on the log or the replica is elected leader.
   */
  follow(image: MetadataImage, nodeId: number): void {
    for (const [key, toldIn] of this.#awaited) {
      const [topicId, index] = key.split('/')
      const name = image.topicNames.get(topicId!)
      const partition =
        name === undefined ? undefined : image.topics.get(name)?.partitions[Number(index)]
      const isOrdered = partition?.leader === nodeId && partition.leaderEpoch > toldIn
      if (partition !== undefined && isCounted(partition, nodeId) && !isOrdered) continue
      for (const { remembered } of this.#present) remembered.delete(key)
      this.#awaited.delete(key)
    }
  }
}
