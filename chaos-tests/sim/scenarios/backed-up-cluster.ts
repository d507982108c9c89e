/** A simulated cluster of three nodes with an object store, for the tests of backups. */

import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { localStoreSettings } from '../../../kafka/config/object-store.ts'
import { type Client, string, topic } from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import type { Partition } from '../../../replication/partition.ts'
import { Operated } from './operated-cluster.ts'

const LONG_MS = 90_000
const SETTINGS = {
  ...localStoreSettings('store'),
  'remote.log.delete.delay.ms': '1000',
  'transaction.state.log.num.partitions': '2',
  'offsets.topic.num.partitions': '2',
  'log.cleaner.backoff.ms': '200',
}
const CONFIGS = {
  plain: {},
  tiered: { 'remote.storage.enable': 'true', 'local.retention.ms': '500', 'retention.ms': '-1' },
  compacted: {
    'cleanup.policy': 'compact',
    'segment.ms': '500',
    'delete.retention.ms': '500',
    'min.cleanable.dirty.ratio': '0',
  },
}
type Settings = Record<string, string>
export const topicOf = (name: string) => topic(name, { key: string, value: string })

export class BackedUp {
  readonly all: Operated
  readonly bucket
  client: Client
  #twins = 0

  constructor(all: Operated) {
    this.all = all
    this.bucket = all.cluster.sim.bucket('store')
    this.client = clientOn(all.connect(), new SimRandom('client'))
  }

  static play(
    seed: string,
    scenario: (one: BackedUp) => Promise<void>,
    settings: Settings | ((nodeId: number) => Settings) = {},
  ) {
    const settingsOf = (id: number) => ({
      ...SETTINGS,
      ...(settings instanceof Function ? settings(id) : settings),
    })
    return Operated.play(seed, (all) => scenario(new BackedUp(all)), { nodes: 3, settingsOf })
  }

  /** Returns a function that starts a clone, whose disks are copied now, or a rebuilt cluster. */
  twin(kind: 'clone' | 'rebuilt', settings = {}): () => Promise<BackedUp> {
    const all = new Operated(this.all.cluster.twin(kind, `${kind} ${++this.#twins}`, settings))
    return async () => {
      await all.start(1, 2, 3)
      return new BackedUp(all)
    }
  }

  #reports() {
    return this.all.cluster.running.map(({ running }) => {
      finish(running!.health.scan())
      return running!.health.report()
    })
  }

  /** The kinds of the findings of all nodes. */
  get findings(): string[] {
    const reports = this.#reports()
    return [...new Set(reports.flatMap(({ findings }) => findings.map(({ kind }) => kind)))]
  }

  /** The evidence and the advice of all findings. */
  get advice(): string {
    const reports = this.#reports()
    return reports
      .flatMap(({ findings }) => findings.map((it) => `${it.evidence} ${it.action}`))
      .join()
  }

  runFor(durationMs: number): Promise<void> {
    return this.all.cluster.sim.runFor(durationMs)
  }

  /** Sends each value in a batch of its own, with itself as the key. */
  async send(name: string, ...values: string[]): Promise<void> {
    for (const value of values)
      await this.wait(this.client.send(topicOf(name), { key: value, value }))
  }

  async values(name: string): Promise<(string | null)[]> {
    return (await this.read(name)).map(([, , value]) => value)
  }

  replicas(name: string): Partition[] {
    return this.all.cluster.running.flatMap(
      ({ running }) => running!.partitions.find(name, 0) ?? [],
    )
  }

  untilOnlyTiered(name = 'tiered'): Promise<void> {
    return this.all.until('the local logs are empty', () =>
      this.replicas(name).every((one) => one.logStartOffset === one.logEndOffset),
    )
  }

  /** Whether any object in the store contains the text. */
  stores(text: string): boolean {
    return this.bucket.objects.values().some((bytes) => bytes.includes(text))
  }

  get admin() {
    return this.client.admin
  }

  wait<T>(promise: Promise<T>): Promise<T> {
    return this.all.cluster.sim.complete(promise, LONG_MS)
  }

  async create(name: keyof typeof CONFIGS): Promise<void> {
    const options = { partitions: 1, replicationFactor: 3, configs: CONFIGS[name] }
    await this.wait(this.admin.createTopics([name], options))
  }

  /** Returns the offset, key and value of each committed record. */
  read(name: string): Promise<[number, string | null, string | null][]> {
    const read = async () => {
      const records: [number, string | null, string | null][] = []
      for await (const one of this.client.read(topicOf(name), { until: 'latest' })) {
        records.push([Number(one.offset), one.key, one.value])
      }
      return records
    }
    return this.wait(read())
  }

  async loseEverything(): Promise<void> {
    await this.wait(this.client.close())
    this.all.wipe(1, 2, 3)
    await this.all.start(1, 2, 3)
    this.client = clientOn(this.all.connect(), new SimRandom('second client'))
  }

  async restartOne(random: SimRandom): Promise<void> {
    await this.all.cluster.sim.runFor(random.below(1500))
    const id = 1 + random.below(3)
    this.all.kill(id)
    await this.all.start(id)
  }

  keys(pattern: RegExp): string[] {
    return [...this.bucket.objects.keys()].filter((key) => pattern.test(key)).sort()
  }
}
