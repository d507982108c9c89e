import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { simNodeSettings } from '../../../kafka/config/testing/node-settings.ts'
import { Rejections } from '../../../kafka/server/rejections.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Node } from '../../node.ts'
import { rejectedRequests, unmatchableRejections } from './rejected-requests.ts'

describe('node/health/rules/rejected-requests', () => {
  it('warns of every rejection in a response, and of a topic that stays missing', async () => {
    const world = new SimWorld(1)
    const run = <T>(work: Promise<T>) => world.complete(work, 60_000)
    const own = world.host('node-1').boot()
    const settings = simNodeSettings({ id: 1 }, { 'controller.quorum.voters': '1@node-1:9093' })
    const { probe } = (await run(Node.start(own, settings, assert.ifError))).server
    const options = { bootstrap: ['node-1:9092'], clientId: 'job', timeoutMs: 20_000 }
    const client = new Cluster(world.host('outside').world, options)
    const topics = Object.entries({ exists: 1, first: 0, second: 0 }).map(
      ([name, numPartitions]) => {
        return { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }
      },
    )
    for (let attempt = 0; attempt < 5; attempt++) {
      await run(
        client.request(undefined, createTopics, { topics, timeoutMs: 5000, validateOnly: false }),
      )
      await run(client.metadata(['optional']))
      await world.runFor(45_000)
    }
    const findings = [...rejectedRequests(1, probe.rejections, own.clock.monotonicMs())]
    assert.deepEqual(
      findings.map(({ severity, subject }) => `${severity} ${subject.topic}`),
      ['warning first', 'warning second', 'warning optional'],
    )
    assert.deepEqual(
      probe.apis.flatMap((api) => (api?.failed ? api.name : [])),
      ['CreateTopics'],
    )
    for (const host of ['outside', 'node-1']) world.host(host).kill()
  })

  it('lets no declared client hide another one that fails in the same way', () => {
    const rejections = new Rejections()
    rejections.expect('loadtest:MESSAGE_TOO_LARGE')
    const resource = { on: 'topic', name: 'orders' } as const
    for (let atMs = 0; atMs <= 200_000; atMs += 50_000) {
      const add = (clientId: string) =>
        rejections.add({ cause: 'MESSAGE_TOO_LARGE', clientId, host: 'h', resource }, atMs)
      assert.deepEqual(['loadtest', 'checkout'].map(add), [false, true])
    }
    const named = [...rejectedRequests(1, rejections, 200_000)].map((one) => one.resource)
    assert.deepEqual(named, ['checkout'])
  })

  it('expects only the topic that an entry names', () => {
    const rejections = new Rejections()
    rejections.expect('shop:MISSING_TOPIC:optional')
    const lookup = { cause: 'MISSING_TOPIC', clientId: 'shop', host: 'h' }
    const add = (name: string) => rejections.add({ ...lookup, resource: { on: 'topic', name } }, 0)
    assert.deepEqual(['optional', 'typo'].map(add), [false, true])
  })

  it('omits only the client and cause that are declared as the finding advises', () => {
    const findings = (expected: string) => {
      const rejections = new Rejections()
      for (const user of ['fill', 'backfill', 'CN=backfill, O=shop'])
        for (const cause of ['producer_byte_rate', 'request_percentage'])
          rejections.add({ cause, principal: `User:${user}`, host: 'h', throttleMs: 200_000 }, 0)
      rejections.expect(expected)
      return [...rejectedRequests(1, rejections, 150_000)]
    }
    const all = findings('')
    assert.equal(all.length, 6)
    for (const [at, { action }] of all.entries()) {
      const entry = /add (.+) to the/.exec(action)![1]!
      assert.deepEqual(findings(`a:b, ${entry}`), all.toSpliced(at, 1))
      assert.deepEqual(
        unmatchableRejections(`${entry}, ::1:max.connections,a:MISSING_TOPIC:b,`),
        [],
      )
    }
  })

  it('warns of a declaration that can match nothing', () => {
    const mistakes = [
      'a=producer_byte_rate',
      'ui:NONE',
      'ui:GROUP_AUTHORIZATION_FAILED:my-group',
      'ui',
      'ui:topic_authorization_failed',
      'ui:TOPIC_AUTHORISATION_FAILED',
      'User:ui:MISSING_TOPIC',
      'MISSING_TOPIC:ui',
      'ui: MISSING_TOPIC',
      '*:MISSING_TOPIC',
      'ui:MISSING_TOPIC:',
      'ui:MISSING_TOPIC:orders-*',
      'ui:MISSING_TOPIC;job:MISSING_TOPIC',
      'ui:MISSING_TOPIC job:MISSING_TOPIC',
      '[ui:MISSING_TOPIC]',
    ]
    assert.deepEqual(unmatchableRejections(`job:producer_byte_rate,${mistakes}`), mistakes)
    assert.deepEqual(unmatchableRejections(''), [])
  })
})
