import assert from 'node:assert/strict'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'

describe('odradek/client: a user with only Read', () => {
  it('opens a compacted topic as a table, and no topic whose rows would expire', async () => {
    const settings = {
      'authorizer.class.name': AUTHORIZER,
      'allow.everyone.if.no.acl.found': 'true',
    }
    await using cluster = await startCluster({ nodes: 1, settings, topics: ['team.events'] })
    await using client = await connect({ brokers: cluster.bootstrap, log: () => {} })
    const { admin } = client
    await admin.createTopics(['team.rows'], { configs: { 'cleanup.policy': 'compact' } })
    const team = { resource: 'topic', name: 'team.', pattern: 'prefixed' } as const
    await admin.createAcls([{ ...team, principal: 'User:ANONYMOUS', operation: 'read' }])
    await assert.rejects(admin.describeConfigs({ topic: 'team.rows' }), /authoriz/i)
    const open = (name: string) => client.table(topic(name, { key: string, value: string }))
    await assert.rejects(open('team.events'), /needs a compacted topic/)
    assert.equal((await open('team.rows')).size, 0)
    const rows = topic('team.rows', { key: string, value: string })
    await (await client.table(rows, { ttl: '1h' })).sync()
    await client.feed(rows)
  })
})
