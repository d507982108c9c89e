/** Upgrades and rolls back real processes that remember the short-lived producers of a day. */

import assert from 'node:assert/strict'
import { skip } from '../../base/testing/skip.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { produce } from '../../base/wire/messages/00-produce.ts'
import { initProducerId } from '../../base/wire/messages/22-init-producer-id.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { check } from '../../libraries/client/errors.ts'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { prepareRelease, Unavailable } from '../../tools/rig/toolchains.ts'
import { clientOf } from './node.ts'

const TOPIC = 'requests'
const PARTITIONS = 3
const PRODUCERS = 100_000
const CONCURRENCY = 64
const LIMIT_MS = 120_000
/** Each restart is followed by a retry of a different ninth of the producers. */
const RESTARTS = 9

interface Written {
  readonly index: number
  readonly records: Buffer
  readonly offset: number
}

async function forEach<T>(items: readonly T[], act: (item: T) => Promise<void>): Promise<void> {
  const rest = items.values()
  const loop = async () => {
    for (const item of rest) await act(item)
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, loop))
}

describe('chaos-tests/upgrade: the producers of a day', function () {
  this.timeout('25m')
  let group: ServerGroup | undefined
  afterEach(() => group?.remove())

  it('can still retry their batches after an upgrade and a rollback', async function () {
    const program = await prepareRelease(PREVIOUS_RELEASE.commit).catch((error) => {
      return error instanceof Unavailable ? skip(this, error.message) : Promise.reject(error)
    })
    group = await ServerGroup.start({
      peer: 'odradek',
      count: 3,
      program,
      // With small segments, a node restores most of the states from a snapshot.
      properties: { 'log.segment.bytes': '1048576', 'auto.leader.rebalance.enable': 'false' },
      environment: { NODE_OPTIONS: '--max-old-space-size=512' },
    })
    const client = await connect({ brokers: group.bootstrap, handleSignals: false, log: () => {} })
    const cluster = clientOf(group.nodes[0]!.ports.kafka)
    const send = async (index: number, records: Buffer) => {
      const topicData = [{ name: TOPIC, partitionData: [{ index, records }] }]
      const body = { transactionalId: null, acks: -1, timeoutMs: LIMIT_MS, topicData }
      const connection = await cluster.node((await cluster.leader(TOPIC, index)).leaderId)
      const { responses } = await connection.request(produce, body, LIMIT_MS, 9)
      const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
      check(errorCode, TOPIC)
      return baseOffset
    }
    const written: Written[] = []
    const writeOnce = async (number: number) => {
      const body = { transactionalId: null, transactionTimeoutMs: LIMIT_MS }
      const { errorCode, ...producer } = await cluster.request(undefined, initProducerId, body)
      check(errorCode, TOPIC)
      const record = { timestampMs: Date.now(), key: null, value: Buffer.from(`${number}`) }
      const records = encodeBatch([record], { ...producer, baseSequence: 0 })
      const index = number % PARTITIONS
      written.push({ index, records, offset: await send(index, records) })
    }
    try {
      await client.admin.createTopics([TOPIC], { partitions: PARTITIONS })
      await waitUntilInSync(cluster, null, LIMIT_MS)
      await forEach([...Array(PRODUCERS).keys()], writeOnce)
      for (let restart = 0; restart < RESTARTS; restart++) {
        const node = group.nodes[restart % 3]!
        // Each release must also recover what the other has left after a crash.
        await (restart % 3 === 1 ? node.kill() : node.stop())
        node.options.program = Math.floor(restart / 3) === 1 ? program : undefined
        await node.start()
        await waitUntilInSync(cluster, null, LIMIT_MS)
        await cluster.refresh(TOPIC)
        const some = written.filter((_, at) => at % RESTARTS === restart)
        await forEach(some, async ({ index, records, offset }) => {
          assert.equal(await send(index, records), offset, `after restart ${restart + 1}`)
        })
        // Each release also stores states that the other must read.
        const first = written.length
        await forEach([...Array(1000).keys()], (at) => writeOnce(first + at))
      }
      const numbers: number[] = []
      for await (const { value } of client.read(topic(TOPIC, { value: string }), {
        until: 'latest',
      })) {
        numbers.push(Number(value))
      }
      assert.deepEqual(
        numbers.sort((a, b) => a - b),
        [...written.keys()],
      )
    } finally {
      await Promise.all([client.close(), cluster.close()])
    }
  })
})
