/** Runs commands on two clusters, in which the same schema ID stands for different schemas. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PROGRAM } from '../../base/testing/program.ts'
import { connect, topic } from '../../libraries/client/client.ts'
import { avro, schemaRegistry } from '../../libraries/schemas/schemas.ts'
import { startCluster, type TestCluster } from '../../testing/start-cluster.ts'

/** Sends all HTTP requests to one port, because the default ones may belong to `odradek dev`. */
const redirectTo = (port: string) =>
  `data:text/javascript,import http from 'node:http'; import net from 'node:net';
  http.globalAgent.createConnection = () => net.connect(${port}, '127.0.0.1')`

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

  function run(registryOf: TestCluster, ...words: string[]) {
    const start = ['--import', redirectTo(new URL(registryOf.schemaRegistryUrl).port), PROGRAM]
    const env = { ...process.env, SCHEMA_REGISTRY_URL: undefined, ODRADEK_BOOTSTRAP: undefined }
    return promisify(execFile)(process.execPath, [...start, ...words], { env })
  }

  it('uses the default registry only if it belongs to the cluster that was given', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
    const [schema, config] = [join(folder, 'a.avsc'), join(folder, 'client.properties')]
    writeFileSync(schema, '"int"')
    writeFileSync(config, `bootstrap.servers=${own.bootstrap}`)
    const given = ['-b', own.bootstrap]
    for (const [words, output] of [
      [['sql', '-o', 'csv', 'select amount from sales', ...given], /^amount\n500\n$/],
      [['consume', 'sales', '--from-beginning', '-e', '--schema', ...given], /"amount":500/],
      [['produce', 'sales', '{"amount":1,"count":1}', '--schema', ...given], /^$/],
      [['schema', 'register', 'a', schema, ...given], /is registered/],
      [['schema', 'delete', 'a', '--yes', '--command-config', config], /^$/],
    ] as const) {
      await assert.rejects(run(other, ...words), { stdout: '', stderr: /--registry/ })
      assert.match((await run(own, ...words)).stdout, output)
    }
    rmSync(folder, { recursive: true })
    const named = ['--registry', other.schemaRegistryUrl, ...given]
    const { stdout } = await run(other, 'schema', 'list', '-o', 'json', ...named)
    assert.equal(JSON.parse(stdout).length, 1)
  })

  it("rejects another cluster's registry from the environment beside -b", async () => {
    const list = (registryOf: TestCluster, brokers: string | undefined, ...words: string[]) => {
      const variables = { SCHEMA_REGISTRY_URL: registryOf.schemaRegistryUrl }
      const env = { ...process.env, ...variables, ODRADEK_BOOTSTRAP: brokers }
      return promisify(execFile)(process.execPath, [PROGRAM, 'schema', 'list', ...words], { env })
    }
    const given = ['-b', own.bootstrap]
    await assert.rejects(list(other, other.bootstrap, ...given), { stderr: /--registry/ })
    await list(own, undefined, ...given)
    // Clusters can share a registry, if the user names both in the same place.
    await list(other, undefined, ...given, '--registry', other.schemaRegistryUrl)
    await list(other, own.bootstrap)
  })
})
