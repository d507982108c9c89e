import assert from 'node:assert/strict'
import { planNodes } from './dev-node.ts'
import { sortVariables } from './dev-variables.ts'

describe('cli/dev/dev-variables', () => {
  const plans = planNodes('data', 2, 9092)

  it("ignores an application's variables that would stop a node, and applies the others", () => {
    const unusable = {
      KAFKA_COMPRESSION_TYPE: 'none',
      KAFKA_CFG_REQUEST_TIMEOUT_MS: '30s',
      KAFKA_ZOOKEEPER_CONNECT: 'zookeeper:2181',
      KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://kafka:9092',
      KAFKA_BROKER_ID: '1',
      KAFKA_SUPER_USERS: 'User:admin',
    }
    const environment = { ...unusable, KAFKA_NUM_PARTITIONS: '6', KAFKA_TOPIC: 'orders' }
    assert.deepEqual(sortVariables(environment, plans, {}), {
      applied: ['KAFKA_NUM_PARTITIONS'],
      ignored: Object.keys(unusable),
    })
  })

  it('lets a variable turn off the registries, but not give them one address', () => {
    const nodes = plans.map((plan) => ({ ...plan, registryPort: 8080 + plan.id }))
    const count = (value: string) =>
      sortVariables({ KAFKA_SCHEMA_REGISTRY_ADDRESS: value }, nodes, {}).applied.length
    assert.deepEqual([count(''), count('127.0.0.1:8081')], [1, 0])
  })

  it('rejects an invalid setting that can only be meant for the nodes', () => {
    assert.throws(() => sortVariables({ ODRADEK_COMPRESSION_TYPE: 'none' }, plans, {}), /ODRADEK_/)
    assert.throws(() => sortVariables({}, plans, { 'compression.type': 'none' }), /--set/)
  })
})
