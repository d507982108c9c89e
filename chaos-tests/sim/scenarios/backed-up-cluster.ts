/** A simulated cluster of three nodes with an object store, for the tests of backups. */
import { SimRandom } from '../../../base/sim/random.ts'
import { localStoreSettings } from '../../../kafka/config/object-store.ts'
import { type Client, string, topic } from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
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
    ...{ 'cleanup.policy': 'compact', 'segment.ms': '500', 'delete.retention.ms': '500' },
    'min.cleanable.dirty.ratio': '0',
  },
}
export const topicOf = (name: string) => topic(name, { key: string, value: string })

export class BackedUp {
  readonly all: Operated
  readonly bucket
  client: Client

  constructor(all: Operated) {
    this.all = all
    this.bucket = all.cluster.sim.bucket('store')
    this.client = clientOn(all.connect(), new SimRandom('client'))
  }

  static play(seed: string, scenario: (one: BackedUp) => Promise<void>, settings = {}) {
    const settingsOf = () => ({ ...SETTINGS, ...settings })
    return Operated.play(seed, (all) => scenario(new BackedUp(all)), { nodes: 3, settingsOf })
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
