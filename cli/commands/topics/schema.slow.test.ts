import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../../base/testing/program.ts'
import { startCluster } from '../../../testing/start-cluster.ts'
import { EXIT } from '../../client/session.ts'

describe('cli/commands/topics/schema', () => {
  it('registers, checks and imports a schema, and converts records with it', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-schema-'))
    const options = { nodes: 1, schemaRegistry: true }
    const [old, cluster] = [await startCluster(options), await startCluster(options)]
    const run = (url: string, ...words: string[]) =>
      new Promise<[unknown, string]>((resolve) => {
        const all = [PROGRAM, ...words, '--registry', url]
        execFile(process.execPath, all, (error, out, err) => resolve([error?.code ?? 0, out + err]))
      })
    const fileOf = (type: unknown) => {
      const file = join(directory, 'order.avsc')
      writeFileSync(
        file,
        JSON.stringify({ type: 'record', name: 'O', fields: [{ name: 'n', type }] }),
      )
      return file
    }
    try {
      const [from, to] = [old.schemaRegistryUrl, cluster.schemaRegistryUrl]
      await run(from, 'schema', 'register', 't-value', fileOf('long'))
      assert.match((await run(to, 'schema', 'import', from))[1], /imported 1 version;/)
      const [code, reasons] = await run(to, 'schema', 'check', 't-value', fileOf('int'))
      assert.deepEqual([code, reasons.split(':')[0]], [1, 'TYPE_MISMATCH at O.n'])
      const shared = ['t', '--schema', '-b', cluster.bootstrap]
      const json = '{"n":9007199254740993}'
      assert.equal((await run(to, 'produce', ...shared, '{"n":"x"}'))[0], 2)
      await run(to, 'produce', ...shared, json)
      assert.deepEqual(await run(to, 'consume', ...shared, '--from-beginning', '-e'), [
        0,
        `${json}\n`,
      ])

      const proto = join(directory, 'nested.proto')
      const nested = [...'ab'].map((name) => `message ${name} { optional int32 ${name}1 = 1; }`)
      writeFileSync(proto, `message O { map<bool, bool> m = 1; ${nested.join(' ')} }`)
      await run(to, 'schema', 'register', 'p-value', proto)
      const record = Buffer.from('00000000020400020807', 'hex').toString('base64')
      await run(to, 'produce', 'p', '-b', cluster.bootstrap, '--base64', record)
      const consume = (...words: string[]) =>
        run(to, 'consume', 'p', '-b', cluster.bootstrap, '--from-beginning', '-e', ...words)
      assert.match((await consume('--schema'))[1], /ambiguous.*--map-entries/)
      assert.deepEqual(await consume('--map-entries', 'counted'), [0, '{"@type":"O.a","a1":7}\n'])
      assert.deepEqual(await consume('--map-entries', 'skipped'), [0, '{"@type":"O.b","b1":7}\n'])
      await run(
        to,
        'produce',
        'p',
        '-b',
        cluster.bootstrap,
        '--map-entries',
        'skipped',
        '{"@type":"O.b","b1":7}',
      )
      assert.deepEqual(await consume('--base64'), [0, `${record}\n${record}\n`])
      assert.deepEqual(await run(to, 'schema', 'compatibility', 'p-value', '--set', 'full'), [
        0,
        'FULL\n',
      ])
      await run(to, 'schema', 'delete', 'p-value', '1', '--permanent', '--yes')
      assert.equal((await run(to, 'schema', 'get', 'p-value'))[0], EXIT.notFound)
    } finally {
      await Promise.all([old.stop(), cluster.stop()])
      rmSync(directory, { recursive: true })
    }
  })
})
