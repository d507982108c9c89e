/**
 * Runs transactions while nodes are killed. Each writes one value to two topics and commits an
 * offset. Committed transactions must be visible everywhere, once and in order, and aborted ones
 * nowhere. Those with an unknown outcome must be atomic, and none may block consumers forever.
 */
import assert from 'node:assert/strict'
import type { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { INVALID_TXN_STATE } from '../../../base/wire/errors.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { KafkaError } from '../../../libraries/client/errors.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const TOPICS = ['a', 'b']
const GROUP = 'copiers'
const TIMEOUT_MS = 5000
const TRANSACTIONS = 40

type Outcome = 'committed' | 'aborted' | 'unknown'

/** Runs transactions in sequence. A producer that fails is replaced by one that fences it. */
class Copier {
  readonly outcomes: Outcome[] = []
  readonly #client: Cluster
  readonly #random: SimRandom
  #producer: TransactionalProducer | undefined

  constructor(client: Cluster, random: SimRandom) {
    this.#client = client
    this.#random = random
  }

  async run(): Promise<void> {
    while (this.outcomes.length < TRANSACTIONS) {
      const value = this.outcomes.length
      this.outcomes.push('unknown')
      this.outcomes[value] = await this.#copy(value)
    }
  }

  async #copy(value: number): Promise<Outcome> {
    let isDecided = false
    try {
      this.#producer ??= await this.#open()
      const producer = this.#producer
      producer.begin()
      for (const topic of TOPICS) {
        await producer.send(topic, [{ key: null, value: Buffer.from(`${value}`), partition: 0 }])
      }
      const member = { group: GROUP, memberId: '', generation: -1 }
      await producer.sendOffsets(member, [
        { topic: 'a', partition: 0, offset: value + 1, epoch: -1 },
      ])
      if (this.#random.chance(0.3)) {
        await producer.abort()
        return 'aborted'
      }
      isDecided = true
      await producer.commit()
      return 'committed'
    } catch {
      return await this.#after(isDecided)
    }
  }

  /**
   * Handles a failed transaction. Either aborts the transaction to learn its outcome, or abandons
   * the producer so that the next producer fences it.
   */
  async #after(isDecided: boolean): Promise<Outcome> {
    const producer = this.#producer
    if (producer !== undefined && this.#random.chance(0.5)) {
      try {
        await producer.abort()
        return 'aborted'
      } catch (error) {
        const isCommitted = error instanceof KafkaError && error.code === INVALID_TXN_STATE
        if (isCommitted) assert.ok(isDecided, 'committed without a commit request')
        if (isCommitted) return 'committed'
      }
    }
    this.#producer = undefined
    return isDecided ? 'unknown' : 'aborted'
  }

  async #open(): Promise<TransactionalProducer> {
    const options = { transactionalId: 'copier', transactionTimeoutMs: TIMEOUT_MS }
    const producer = new TransactionalProducer(this.#client, {
      ...options,
      deliveryTimeoutMs: this.#random.pick([1000, 10_000]),
    })
    await producer.open()
    return producer
  }
}

async function committedValues(all: Operated, topic: string): Promise<number[]> {
  return all.withClient(async (client) => {
    const everything = new Fetcher(client, { startAt: 'earliest' })
    const readers = new Fetcher(client, { startAt: 'earliest', isolation: 'committed' })
    const endOffset = await readers.offset(topic, 0, 'latest')
    assert.equal(endOffset, await everything.offset(topic, 0, 'latest'), 'no transaction is open')
    await readers.assign([{ topic, partition: 0 }])
    const values: number[] = []
    while (readers.positions()[0]!.offset < endOffset) {
      for (const { value } of await readers.poll()) values.push(Number(value))
    }
    return values
  })
}

function committedOffset(all: Operated): Promise<number> {
  return all.withClient(async (client) => {
    const connection = await new CoordinatorLink(client, GROUP).connection()
    const options = { requireStable: true, timeoutMs: 5000 }
    const found = await fetchCommitted(connection, GROUP, null, options)
    return found[0]?.partitions[0]?.committedOffset ?? 0
  })
}

describe('chaos-tests/sim: transactions', () => {
  for (const seed of seeds(shortOrLong(1, 6), 1)) {
    it(`are atomic while nodes are killed, seed ${seed}`, async () => {
      const play = async (all: Operated) => {
        const random = all.cluster.sim.random.split('transactions')
        for (const topic of TOPICS) await all.make(topic, IDS, 2)
        const client = new Cluster(all.cluster.clientWorld('copier'), {
          bootstrap: all.cluster.bootstrap,
          clientId: 'copier',
          timeoutMs: random.pick([1000, 5000]),
        })
        const copier = new Copier(client, random.split('copier'))
        let isOver = false
        const work = copier.run().finally(() => {
          isOver = true
        })
        while (!isOver) {
          await all.cluster.sim.runFor(random.between(50, 2000))
          const id = random.pick(IDS)
          all.kill(id)
          await all.cluster.sim.runFor(random.between(1, 1500))
          await all.start(id)
        }
        await work
        await all.ask(client.close())
        // Wait for any transaction that was left open to time out.
        await all.cluster.sim.runFor(TIMEOUT_MS + 5000)
        const [one, other] = [await committedValues(all, 'a'), await committedValues(all, 'b')]
        assert.deepEqual(one, other, 'both or none')
        const isCounted = (value: number) => one.includes(value)
        const expected = copier.outcomes.flatMap((outcome, value) => {
          return outcome === 'committed' || (outcome === 'unknown' && isCounted(value)) ? value : []
        })
        assert.deepEqual(one, expected, 'committed ones once, in order, and nothing else')
        assert.equal(
          await committedOffset(all),
          (one.at(-1) ?? -1) + 1,
          'the committed offset matches the records',
        )
        assert.ok(one.length > 5, `only ${one.length} were committed`)
      }
      await Operated.play(`transactions ${seed}`, play, { nodes: 3, voterIds: IDS })
    })
  }
})
