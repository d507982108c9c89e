/** A distributed worker of Kafka Connect with exactly-once sources. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { JavaProgram } from './java-program.ts'
import { linesOf } from './nodes.ts'

const STRINGS = 'org.apache.kafka.connect.storage.StringConverter'
const MAIN_CLASS = 'org.apache.kafka.connect.cli.ConnectDistributed'

interface WorkerOptions {
  /** The directory of the jars of Connect and its connectors. */
  readonly libs: string
  readonly bootstrap: string
  /** The directory for the worker's settings and log. */
  readonly directory: string
  readonly group?: string
  readonly replicas?: number
}

export class ConnectWorker extends JavaProgram {
  #url = ''

  static async start(options: WorkerOptions): Promise<ConnectWorker> {
    const { libs, bootstrap, directory, group = 'connect', replicas = 3 } = options
    const file = 'connect.properties'
    const worker = new ConnectWorker('connect', libs, MAIN_CLASS, [file], { directory })
    worker.#url = `http://127.0.0.1:${await freePort()}`
    const settings = linesOf({
      'bootstrap.servers': bootstrap,
      'group.id': group,
      listeners: worker.#url,
      'exactly.once.source.support': 'enabled',
      'key.converter': STRINGS,
      'value.converter': STRINGS,
      'config.storage.topic': `${group}-configs`,
      'offset.storage.topic': `${group}-offsets`,
      'status.storage.topic': `${group}-status`,
      'config.storage.replication.factor': `${replicas}`,
      'offset.storage.replication.factor': `${replicas}`,
      'status.storage.replication.factor': `${replicas}`,
      'offset.storage.partitions': '5',
      'session.timeout.ms': '6000',
      'heartbeat.interval.ms': '1000',
      // A task fails permanently if the config topic cannot be read in time, by default in 3 s.
      'worker.sync.timeout.ms': '60000',
      'scheduled.rebalance.max.delay.ms': '0',
      'consumer.isolation.level': 'read_committed',
      'consumer.session.timeout.ms': '6000',
      'consumer.heartbeat.interval.ms': '1000',
      'plugin.discovery': 'service_load',
    })
    writeFileSync(join(directory, file), settings)
    worker.start()
    return worker
  }

  /** Creates a connector, and waits for a worker that is starting or rebalancing. */
  async add(name: string, config: Readonly<Record<string, string>>): Promise<void> {
    let response = { ok: false, text: '' }
    const isCreated = async () => {
      response = await this.#request('PUT', `/connectors/${name}/config`, JSON.stringify(config))
      return response.ok
    }
    const what = () => `connector ${name} is created: ${response.text}\n${this.output.slice(-2000)}`
    await until(what, isCreated, { intervalMs: 500 })
  }

  /** Returns the states of the connectors and their tasks, for an error message. */
  async status(): Promise<string> {
    return (await this.#request('GET', '/connectors?expand=status', null)).text
  }

  async #request(method: string, path: string, body: string | null) {
    const headers = { 'content-type': 'application/json' }
    try {
      const signal = AbortSignal.timeout(60_000)
      const response = await fetch(`${this.#url}${path}`, { method, headers, body, signal })
      return { ok: response.ok, text: await response.text() }
    } catch (error) {
      return { ok: false, text: String(error) }
    }
  }
}
