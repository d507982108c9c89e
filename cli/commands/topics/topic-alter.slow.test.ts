/** Runs `topic alter` as a script does, and follows its advice. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { PROGRAM } from '../../../base/testing/program.ts'
import { skip } from '../../../base/testing/skip.ts'
import { startCluster, type TestCluster } from '../../../testing/start-cluster.ts'
import { EXIT } from '../../client/session.ts'

describe('cli/commands/topics/topic alter', function () {
  this.timeout('3m')
  let nodes: TestCluster
  before(async function () {
    if (process.platform === 'win32') skip(this, 'the commands need a POSIX shell')
    nodes = await startCluster({ nodes: 1 })
  })
  after(() => nodes?.stop())

  function shell(script: string, input = '') {
    const odradek = `odradek() { "${process.execPath}" "${PROGRAM}" "$@" -b ${nodes.bootstrap}; }`
    return new Promise<{ code: unknown; out: string; err: string }>((resolve) => {
      const text = `set -e; ${odradek}; npx() { "$@"; }\n${script}`
      execFile('sh', ['-c', text], (error, out, err) =>
        resolve({ code: error?.code ?? 0, out, err }),
      )
        .stdin!.on('error', () => {})
        .end(input)
    })
  }
  async function ok(script: string, input?: string): Promise<string> {
    const { code, out, err } = await shell(script, input)
    assert.equal(code, 0, err)
    return out
  }
  const write = (topic: string, records: object[]) =>
    ok(
      `odradek produce ${topic} --input json`,
      records.map((one) => JSON.stringify(one)).join('\n'),
    )
  async function shapeOf(topic: string) {
    const { configs, partitions } = JSON.parse(await ok(`odradek topic describe ${topic} -o json`))
    return [partitions.length, configs]
  }

  it('deletes no record without a confirmation', async () => {
    await ok('odradek topic create old -p 1')
    await write('old', [{ key: 'k', value: 'v' }])
    for (const change of ['retention.ms=30', 'retention.bytes=1', 'cleanup.policy=compact']) {
      const { code, err } = await shell(`odradek topic alter old -c ${change}`)
      assert.equal(code, EXIT.usage, change)
      assert.match(err, /--yes/)
    }
    assert.deepEqual(await shapeOf('old'), [1, {}])
    await ok('odradek topic alter old -c retention.ms=30 --yes')
    assert.deepEqual(await shapeOf('old'), [1, { 'retention.ms': '30' }])
  })

  it('needs no confirmation to raise a limit, or to compact an empty topic', async () => {
    await ok('odradek topic create backfill empty -p 1 -c retention.ms=1d retention.bytes=1')
    await write('backfill', [{ value: 'v', timestamp: 1000 }])
    await ok('odradek topic alter backfill -c retention.ms=2d')
    await ok('odradek topic alter empty -p 2 -c cleanup.policy=compact')
  })

  it('changes nothing if it rejects a part of the change', async () => {
    await ok('odradek topic create mixed -p 2')
    await write('mixed', [{ key: 'k', value: 'v' }])
    for (const flags of ['6 -c cleanup.policy=compact', '1 -c segment.ms=1d', '6 -c typo=1']) {
      assert.notEqual((await shell(`odradek topic alter mixed --yes -p ${flags}`)).code, 0)
    }
    assert.deepEqual(await shapeOf('mixed'), [2, {}])
  })

  it('names the commands that give a compacted topic more partitions', async () => {
    const configs = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '86400000' }
    await ok('odradek topic create rows -p 2 -c cleanup.policy=compact max.compaction.lag.ms=1d')
    const keys = Array.from({ length: 30 }, (_, at) => `key-${at}`)
    await write('rows', [
      ...keys.map((key) => ({ key, value: 'old' })),
      { key: keys[0], value: null },
    ])
    const { err } = await shell('odradek topic alter rows -p 5')
    await ok(/npx odradek topic create[^`]*/.exec(err)?.[0] ?? assert.fail(err))
    assert.deepEqual(await shapeOf('rows-v2'), [5, configs])
    await write(
      'rows-v2',
      keys.map((key) => ({ key, value: 'new' })),
    )
    const lines = await ok('odradek consume rows-v2 --from-beginning --exit -o json')
    const records = lines
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    for (const key of keys) {
      const own = records.filter((one) => one.key === key)
      assert.equal(new Set(own.map(({ partition }) => partition)).size, 1, key)
      const values = key === keys[0] ? ['old', null, 'new'] : ['old', 'new']
      assert.deepEqual(
        own.map(({ value }) => value),
        values,
      )
    }
  })
})
