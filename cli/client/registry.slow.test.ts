/** Runs commands on two clusters, in which the same schema ID stands for different schemas. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { connect, topic } from '../../libraries/client/client.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { startCluster, type TestCluster } from '../../testing/start-cluster.ts'

const MODULES = {
  sql: '../sql/sql.js',
  consume: '../commands/topics/consume.js',
  produce: '../commands/topics/produce.js',
}
/** Replaces the default registry, because its ports may belong to a running `odradek dev`. */
const SCRIPT = `
  const [module, registry, ...words] = process.argv.slice(1)
  const program = new (require('node:module').createRequire(module)('commander').Command)()
  import(module).then((exported) => {
    Object.entries(exported).find(([name]) => /^add.+Command$/.test(name))[1](program)
    program.commands[0].setOptionValueWithSource('registry', registry, 'default')
    return program.parseAsync(words, { from: 'user' })
  })`
const FOREIGN = /registry belongs to another cluster/

describe('cli/client/registry', () => {
  let own: TestCluster
  let other: TestCluster
  before(async () => {
    own = await clusterWith(['amount', 'count'])
    other = await clusterWith(['count', 'amount'])
  })
  after(async () => {
    await Promise.all([own.stop(), other.stop()])
  })

  async function clusterWith(names: readonly string[]) {
    const cluster = await startCluster({ nodes: 1, schemaRegistry: true })
    const client = await connect({ brokers: cluster.brokers, handleSignals: false, log: () => {} })
    const fields = names.map((name) => ({ name, type: 'int' }))
    const schema = JSON.stringify({ type: 'record', name: 'Sale', fields })
    const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
    const value = await avro(registry, { subject: 'sales-value', schema, register: true })
    await client.admin.createTopics(['sales'], { partitions: 1 })
    await client.send(topic('sales', { value }), { value: { amount: 500, count: 2 } })
    await client.close()
    return cluster
  }

  function run(byDefault: TestCluster, name: keyof typeof MODULES, ...words: string[]) {
    const module = new URL(MODULES[name], import.meta.url).href
    const start = ['-e', SCRIPT, module, byDefault.schemaRegistryUrl, name, '-b', own.bootstrap]
    const env = { ...process.env, SCHEMA_REGISTRY_URL: undefined }
    return promisify(execFile)(process.execPath, [...start, ...words], { env })
  }

  it('decodes for SQL with the default registry only if it belongs to the cluster', async () => {
    const query = ['-o', 'csv', 'select amount from sales limit 1']
    assert.deepEqual(await run(own, 'sql', ...query), { stdout: 'amount\n500\n', stderr: '' })
    await assert.rejects(run(other, 'sql', ...query), { stdout: '', stderr: FOREIGN })
  })

  it('warns in consume and produce, unless the user has named the registry', async () => {
    for (const [name, word] of [
      ['consume', '--exit'],
      ['produce', '{"amount":1,"count":1}'],
    ] as const) {
      const words = ['sales', word, '--schema']
      assert.match((await run(other, name, ...words)).stderr, FOREIGN)
      const named = await run(other, name, ...words, '--registry', other.schemaRegistryUrl)
      assert.doesNotMatch(named.stderr, FOREIGN)
    }
  })
})
