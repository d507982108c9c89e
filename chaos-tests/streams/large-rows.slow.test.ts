/** Tests tables whose rows have fields that the codec ignores, and exceed Kafka's default size. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { type Acl, connect } from '../../libraries/client/client.ts'
import { app, type Codec, string, topic } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'

const ageOnly: Codec<{ age: number }> = {
  name: 'age',
  encode: (row) => Buffer.from(JSON.stringify(row)),
  decode: (bytes) => ({ age: JSON.parse(String(bytes)).age }),
}
const people = topic('people', { key: string, value: ageOnly })
const census = app('census', (t) => ({
  ages: t
    .table('people', people)
    .groupBy('by-age', ({ age }) => `${age}`, string)
    .count('ages'),
}))
const SETTINGS = { 'authorizer.class.name': AUTHORIZER, 'allow.everyone.if.no.acl.found': 'true' }
const REQUIRED: readonly Acl['operation'][] = ['read', 'write', 'delete', 'create']

describe('a table with a row of 1.5 MB', () => {
  const cases = [
    { topics: 'that it creates', exist: false, operations: REQUIRED },
    { topics: 'that it may only use', exist: true, operations: REQUIRED },
    { topics: 'that it may not alter', exist: true, operations: [...REQUIRED, 'describeConfigs'] },
  ] as const
  for (const { topics, exist, operations } of cases) {
    it(`is grouped through internal topics ${topics}`, async () => {
      await using nodes = await startCluster({ nodes: 1, settings: SETTINGS })
      const options = { brokers: nodes.bootstrap, log: () => {} }
      await using client = await connect(options)
      const create = (name: string, configs = {}) =>
        client.admin.createTopics([name], { partitions: 1, configs })
      await create('people', { 'max.message.bytes': 2_000_000 })
      if (exist) {
        await create('census-by-age-repartition')
        await create('census-people-changelog', { 'cleanup.policy': 'compact' })
      }
      const internal = { resource: 'topic', name: 'census-', pattern: 'prefixed' } as const
      await client.admin.createAcls(
        operations.map((operation) => ({ principal: 'User:ANONYMOUS', operation, ...internal })),
      )
      // Random bytes keep the row large after compression.
      const photo = new SimRandom(SEED).bytes(1_125_000).toString('base64')
      if (exist) {
        await using first = await census.start(options)
        const value = { age: 29, photo }
        await client.send(people, { key: 'ann', value })
        await assert.rejects(first.finished, /raise (their )?max.message.bytes/)
        const acl = { principal: 'User:ANONYMOUS', ...internal }
        await client.admin.createAcls([{ ...acl, operation: 'alterConfigs' }])
        for (const topic of ['census-by-age-repartition', 'census-people-changelog']) {
          await client.admin.alterConfigs({ topic }, { 'max.message.bytes': 5_000_000 })
        }
      }
      await using running = await census.start(options)
      const { ages } = running.allStores
      for (const age of [30, 31]) {
        const value = { age, photo }
        await client.send(people, { key: 'ann', value })
        await until(`the age ${age} is counted`, async () => (await ages.get(`${age}`)) === 1)
      }
      assert.equal(await ages.get('30'), 0)
    })
  }
})
