/** Tests `odradek cluster health` for a user who may describe the cluster, but not every topic. */
import assert from 'node:assert/strict'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { healthOf, summaryOf } from '../../../cli/commands/cluster/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { Operated } from './operated-cluster.ts'

const HIDDEN = 'salaries'
const MISSED_RECORDS = 20
const MISSED_BYTES = 100_000
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
  'broker.slow.threshold.ms': '0',
}
const DENIAL = {
  resourceType: RESOURCES.topic,
  resourceName: HIDDEN,
  resourcePatternType: PATTERNS.literal,
  principal: 'User:*',
  host: '*',
  operation: OPERATIONS.all,
  permissionType: PERMISSIONS.deny,
}

/** Runs a scenario in which node 4 is down, and has a replica of the hidden topic. */
function scenario(name: string, replicas: number[], play: (all: Operated) => Promise<void>): void {
  const prepare = async (all: Operated) => {
    await all.make(HIDDEN, replicas)
    all.kill(4)
    await all.until('node 4 is fenced', () => all.image!.brokers.get(4)!.isFenced)
    const missed = { value: Buffer.alloc(MISSED_BYTES), partition: 0 }
    for (let count = 0; replicas.length > 1 && count < MISSED_RECORDS; count++)
      await all.withClient((one) =>
        new Producer(one, { compression: 'none' }).send(HIDDEN, [missed]),
      )
    await all.withClient((one) => one.request(undefined, createAcls, { creations: [DENIAL] }))
    await all.runFor(1000)
    await play(all)
  }
  it(name, () =>
    Operated.play(name, prepare, { nodes: 4, isEven: true, settingsOf: () => SETTINGS }),
  )
}

describe('cluster health with a topic that the user may not describe', () => {
  scenario('is not healthy while a restarted node catches up', [1, 2, 4], async (all) => {
    // The replica needs ten seconds for the records that it has missed.
    all.cluster.sim.links.bytesPerSecond = 2 * MISSED_BYTES
    await all.start(4)
    await all.until('all nodes know that', () =>
      all.cluster.running.every((one) => !one.running!.quorum.image.brokers.get(4)!.isFenced),
    )
    const health = await all.withClient(healthOf)
    assert.deepEqual(all.partition(HIDDEN)!.isr, [1, 2])
    assert.equal(summaryOf(health), 'nodes report under-replicated-partitions')
    assert.equal(health.isHealthy, false)
    assert.ok(!JSON.stringify(health.findings).includes(HIDDEN))
    await all.until('the replica is in sync', () => all.partition(HIDDEN)!.isr.length === 3)
    await all.runFor(1000)
    assert.equal((await all.withClient(healthOf)).isHealthy, true)
  })

  scenario('reports partitions without a leader', [4], async (all) => {
    const health = await all.withClient(healthOf)
    assert.match(summaryOf(health), /nodes report offline-partitions/)
    assert.ok(!JSON.stringify(health.findings).includes(HIDDEN))
  })
})
