/** Large fetches from real nodes whose network threads verify and send the records. */
import assert from 'node:assert/strict'
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const EVENTS = topic('events', { value: string })
const VALUE_BYTES = 50_000
/** Far more than a leader keeps in memory. */
const COUNT = 600

const numbered = (at: number): string => `${at}`.padEnd(VALUE_BYTES, `-${at}`)

describe('durability/threaded-reads', () => {
  it('serves no corrupt batch, and repairs it from another replica', async () => {
    const properties = { 'num.network.threads': '2' }
    await using group = await ServerGroup.start({
      peer: 'odradek',
      count: 3,
      properties,
      isDamaged: true,
    })
    await using client = await connect({ brokers: group.bootstrap, log: () => {} })
    await client.admin.createTopics([EVENTS], { partitions: 1, replicationFactor: 3 })
    for (let at = 0; at < COUNT; at += 4) {
      await client.send(
        EVENTS,
        [0, 1, 2, 3].map((more) => ({ value: numbered(at + more) })),
      )
    }
    const expectAll = async (): Promise<void> => {
      let count = 0
      for await (const { value } of client.read(EVENTS, { until: 'latest' }))
        assert.ok(value === numbered(count++), `record ${count - 1} is intact`)
      assert.equal(count, COUNT)
    }
    await expectAll()
    const { partitions } = await client.admin.describeTopic(EVENTS)
    const leader = group.nodes[partitions[0]!.leader! - 1]!
    const path = join(leader.dataDirectory, 'events-0', `${'0'.repeat(20)}.log`)
    const position = readFileSync(path).indexOf(numbered(50)) + VALUE_BYTES / 2
    const file = openSync(path, 'r+')
    writeSync(file, 'corrupt', position)
    closeSync(file)
    await expectAll()
    assert.match(leader.logTail(1000), /log\.corrupt_read/)
    await until('the segment is repaired', () => !readFileSync(path).includes('corrupt'))
    await expectAll()
  })
})
