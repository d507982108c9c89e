/** The traffic of a small web shop, produced and consumed with a real Kafka client. */
import type { Admin, Consumer, Kafka, Producer, Transaction } from 'kafkajs'
import kafkajs from 'kafkajs'

const TOPICS = { orders: 12, payments: 6, 'page-views': 18, inventory: 4, shipments: 3 }
const TICK_MS = 500
const COUNTRIES = ['CZ', 'DE', 'FR', 'NL', 'SE']
const STATUSES = ['paid', 'paid', 'pending', 'paid', 'refunded']

function order(id: number) {
  const value = {
    id: `o-${100_000 + id}`,
    amount: (((id * 7919) % 24_000) + 400) / 100,
    status: STATUSES[id % STATUSES.length],
    customer: { email: `user${id % 97}@example.com`, country: COUNTRIES[(id * 3) % 5] },
    items: [{ sku: `sku-${id % 41}`, quantity: 1 + (id % 3) }],
  }
  const headers = { source: id % 3 === 0 ? 'mobile' : 'web-checkout' }
  return { key: `u-${id % 97}`, value: JSON.stringify(value), headers }
}

export class Shop {
  readonly admin: Admin
  readonly producer: Producer
  readonly #brokers: string[]
  readonly #clients: { disconnect(): Promise<void> }[] = []
  #traffic: Promise<void> | undefined
  #isStopped = false

  constructor(brokers: string[]) {
    this.#brokers = brokers
    this.admin = this.#kafka('admin').admin()
    this.producer = this.#newProducer()
    this.#clients.push(this.admin)
  }

  #kafka(clientId: string): Kafka {
    const retry = { retries: 20, maxRetryTime: 1000 }
    const logLevel = kafkajs.logLevel.NOTHING
    return new kafkajs.Kafka({ brokers: this.#brokers, clientId, logLevel, retry })
  }

  #newProducer(transactionalId?: string): Producer {
    const producer = this.#kafka('checkout').producer({
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
      ...(transactionalId && { transactionalId, transactionTimeout: 600_000 }),
    })
    this.#clients.push(producer)
    return producer
  }

  async transactionalProducer(transactionalId: string): Promise<Producer> {
    const producer = this.#newProducer(transactionalId)
    await producer.connect()
    return producer
  }

  async beginTransaction(transactionalId: string): Promise<Transaction> {
    return (await this.transactionalProducer(transactionalId)).transaction()
  }

  async createTopic(topic: string, numPartitions = 1, replicationFactor = 3): Promise<void> {
    await this.admin.createTopics({ topics: [{ topic, numPartitions, replicationFactor }] })
  }

  /** Starts a member of a group, which reads from the beginning. */
  async consume(
    groupId: string,
    topic: string,
    clientId: string,
    { autoCommit = true } = {},
  ): Promise<Consumer> {
    const consumer = this.#kafka(clientId).consumer({
      groupId,
      heartbeatInterval: 1000,
      maxWaitTimeInMs: 1000,
      minBytes: 100_000,
      retry: { restartOnFailure: async () => false },
    })
    this.#clients.push(consumer)
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ autoCommit, eachBatch: async () => {} })
    return consumer
  }

  async open(): Promise<void> {
    await this.producer.connect()
    for (const [topic, partitions] of Object.entries(TOPICS)) {
      await this.createTopic(topic, partitions)
    }
    this.#traffic = this.#produce()
    await Promise.all([
      this.consume('billing', 'orders', 'billing-1'),
      this.consume('billing', 'orders', 'billing-2'),
      this.consume('ledger', 'payments', 'ledger-1'),
    ])
  }

  async #produce(): Promise<void> {
    for (let id = 0; !this.#isStopped;) {
      const seconds = performance.now() / 1000
      const scale = 1 + 0.3 * Math.sin(seconds / 5) + 0.1 * Math.sin(seconds / 1.3)
      const many = <T>(count: number, build: (id: number) => T) =>
        Array.from({ length: Math.round(count * scale) }, () => build(id++))
      const plain = (prefix: string) => (n: number) => {
        return { key: `${prefix}-${n % 211}`, value: `{"sequence":${n},"kind":"${prefix}"}` }
      }
      const topicMessages = [
        { topic: 'orders', messages: many(60, order) },
        { topic: 'payments', messages: many(45, plain('payment')) },
        { topic: 'page-views', messages: many(400, plain('page')) },
        { topic: 'inventory', messages: many(20, plain('sku')) },
        { topic: 'shipments', messages: many(4, plain('parcel')) },
      ]
      // Tests kill nodes, so a batch may fail. The next one finds the new leaders.
      const sent = this.producer.sendBatch({ topicMessages }).catch(() => {})
      await Promise.all([sent, new Promise((resolve) => setTimeout(resolve, TICK_MS))])
    }
  }

  async close(): Promise<void> {
    this.#isStopped = true
    await this.#traffic
    await Promise.all(this.#clients.map((client) => client.disconnect()))
  }
}
