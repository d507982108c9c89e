import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../base/testing/free-ports.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { expectFree, expectNodes, expectShared, fileOf, planNodes } from './dev-node.ts'

describe('cli/dev/dev-node', () => {
  let root: string
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-'))
  })
  afterEach(() => rmSync(root, { recursive: true }))

  const holds = (nodes: readonly number[]) => {
    for (const id of nodes) writeFileSync(join(root, `node-${id}.properties`), '')
  }
  const started = (id: number) => {
    mkdirSync(join(root, String(id)))
    writeFileSync(join(root, String(id), 'meta.properties'), '')
  }

  it('rejects a node count that differs from that of the existing cluster', () => {
    holds([1, 2, 3])
    started(1)
    expectNodes(root, 3)
    assert.throws(() => expectNodes(root, 1), /cluster of 3 nodes.*--nodes 3/)
    assert.throws(() => expectNodes(root, 5), /cluster of 3 nodes/)
  })

  it('accepts any number of nodes if none has started yet', () => {
    expectNodes(join(root, 'not-there'), 1)
    expectNodes(root, 1)
    holds([1, 2, 3, 4, 5])
    expectNodes(root, 3)
  })

  it('rejects --set for a setting that differs between nodes', () => {
    const plans = planNodes(root, 3, 9092)
    expectShared(['num.partitions', 'log.retention.ms'], plans)
    for (const name of ['http.address', 'node.id', 'log.dir']) {
      assert.throws(() => expectShared([name], plans), new RegExp(`--set ${name}`))
    }
  })

  it('writes a file with which the same node starts again', () => {
    const plans = planNodes('C:\\data', 3, 9092)
    const text = fileOf(plans[1]!, plans, { 'log.retention.ms': '5000' })
    const settings = loadSettings({ file: { path: 'node-2.properties', text }, profile: 'dev' })
    assert.equal(settings.nodeId, 2)
    assert.equal(settings.number('log.retention.ms'), 5000)
    assert.deepEqual(settings.logDirectories, [plans[1]!.directory])
  })

  it('rejects an HTTP port that another process uses', async () => {
    const other = createServer((_, response) => response.end('ready'))
    const httpPort = await freePort()
    await new Promise<void>((resolve) => other.listen(httpPort, '127.0.0.1', resolve))
    await assert.rejects(expectFree([{ httpPort }]), new RegExp(`:${httpPort} is in use`))
    other.closeAllConnections()
    await new Promise((resolve) => other.close(resolve))
    await expectFree([{ httpPort }])
  })
})
