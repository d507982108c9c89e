/** Compares `odradek sql` with fastavro, which reads each record with the latest schema. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { bytes, connect, topic } from '../../../libraries/client/client.ts'
import { httpTransport } from '../../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../../libraries/schemas/rest-client.ts'
import { idFrame } from '../../../libraries/schemas/testing/frames.ts'
import { PROGRAM } from '../../../node/version.ts'
import { startCluster } from '../../../testing/start-cluster.ts'
import { COMPAT_SOURCES, preparePython, run } from '../../rig/toolchains.ts'

interface Chain {
  readonly schemas: readonly string[]
  readonly records: readonly { version: number; hex: string; row: object }[]
}

async function printedJson<T>(command: string, words: string[]): Promise<T> {
  const { code, stdout, stderr } = await run(command, words)
  const withoutProgress = stderr.replace(/^reading \S+: \d+% of .*\n/gm, '')
  assert.deepEqual([code, withoutProgress], [0, ''], `seed ${SEED}: ${stderr}`)
  return JSON.parse(stdout)
}

describe('tools/compat/registry/sql', () => {
  it('reads the records of evolving schemas as fastavro does', async function () {
    this.timeout(600_000)
    const python = await preparePython('registry/python/requirements.txt')
    const script = join(COMPAT_SOURCES, 'registry/python/evolve.py')
    const chains = await printedJson<Chain[]>(python, [script, `${SEED}`, shortOrLong('10', '40')])
    await using cluster = await startCluster({ nodes: 1, schemaRegistry: true })
    await using client = await connect({ brokers: cluster.brokers, handleSignals: false })
    const { bootstrap, schemaRegistryUrl: url } = cluster
    const registry = new RestClient(httpTransport({ urls: [url], timeoutMs: 30_000 }))
    const sql = [fileURLToPath(PROGRAM), 'sql', '-b', bootstrap, '--registry', url, '-o', 'json']
    for (const [at, { schemas, records }] of chains.entries()) {
      const name = `chain${at}`
      const ids: number[] = []
      for (const schema of schemas)
        ids.push((await registry.register(`${name}-value`, { schema })).id)
      for (const { version, hex } of records) {
        const value = Buffer.concat([idFrame(ids[version]!), Buffer.from(hex, 'hex')])
        await client.send(topic(name, { value: bytes }), { value, partition: 0 })
      }
      const expected = records.map(({ row }) => row)
      const columns = Object.keys(expected[0]!).map((path) => `${path} as "${path}"`)
      const query = `select ${columns} from ${at % 2 ? name : `(from ${name})`} order by _offset`
      assert.deepEqual(
        await printedJson(process.execPath, [...sql, query]),
        expected,
        `seed ${SEED}, ${name}`,
      )
    }
  })
})
