/**
 * Runs a real node beside a clone of it and a rebuilt cluster with its ID, on a directory and on
 * SeaweedFS if that is installed.
 */
import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { metric, page } from '../../tools/rig/nodes.ts'
import { sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import {
  CREDENTIAL_VARIABLES,
  findWeed,
  NO_WEED,
  S3Server,
  storeSettings,
} from '../../tools/rig/s3-server.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const history = topic('history', { value: string })
const CLUSTER_ID = 'b2RyYWRlay1zdG9yZS0xMg'
/** Longer than the quiet period of a new controller and two sweeps. */
const SWEPT_MS = 8000

const clientOf = ({ bootstrap }: ServerGroup) =>
  connect({ brokers: bootstrap, log: () => {}, handleSignals: false })
async function findingsOf({ nodes }: ServerGroup): Promise<string> {
  return JSON.stringify(JSON.parse(await page(nodes[0]!.ports.http, '/api/v1/health')).findings)
}

async function odradek({ bootstrap }: ServerGroup, command: string, code = 0): Promise<string> {
  const ended = await runCommand([...command.split(' '), '-b', bootstrap])
  assert.equal(ended.code, code, ended.output)
  return ended.output
}

async function tier(group: ServerGroup, value: string): Promise<void> {
  await using client = await clientOf(group)
  await client.send(history, { value })
  await odradek(group, 'backup create')
  const { http } = group.nodes[0]!.ports
  await until('the disk is empty', async () => (await metric(http, 'odradek_log_size_bytes')) === 0)
}

async function valuesOf(group: ServerGroup): Promise<(string | null)[]> {
  await using client = await clientOf(group)
  const values = []
  for await (const { value } of client.read(history, { until: 'latest' })) values.push(value)
  return values
}

describe('chaos-tests/operations: clusters that share a store', function () {
  this.timeout(600_000)
  const cleanups: (() => unknown)[] = []
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup()
  })

  async function storeOf(test: Mocha.Context, kind: string): Promise<Record<string, string>> {
    if (kind === 'a directory') {
      const root = temporaryDirectory('store')
      cleanups.push(() => rmSync(root, { recursive: true }))
      return localStoreSettings(root)
    }
    if (findWeed() === undefined) skip(test, NO_WEED)
    const s3 = await S3Server.start()
    cleanups.push(() => s3.remove())
    return storeSettings(s3.endpoint)
  }

  for (const kind of ['a directory', 'S3']) {
    it(`keeps the records and the backups of the original on ${kind}`, async function () {
      const store = { ...(await storeOf(this, kind)), 'remote.log.delete.delay.ms': '1000' }
      const prepare = async (more = {}) => {
        const properties = { ...store, 'cluster.id': CLUSTER_ID, ...more }
        const environment = CREDENTIAL_VARIABLES
        const group = await ServerGroup.prepare({
          peer: 'odradek',
          count: 1,
          properties,
          environment,
        })
        cleanups.push(() => group.remove())
        return group
      }
      const hasty = { 'backup.retention.ms': '1' }
      const [original, clone, rebuilt] = [
        await prepare(),
        await prepare(hasty),
        await prepare(hasty),
      ]
      const create = 'topic create history -p 1 -c remote.storage.enable=true local.retention.ms=1'
      await original.start()
      await odradek(original, create)
      await tier(original, 'a')
      await original.stop()
      cpSync(original.nodes[0]!.dataDirectory, clone.nodes[0]!.dataDirectory, { recursive: true })
      await original.start()
      await tier(original, 'b')

      await clone.start()
      await odradek(clone, 'topic delete history --yes')
      await rebuilt.start()
      await odradek(rebuilt, create)
      await tier(rebuilt, 'too early')
      await odradek(rebuilt, 'topic delete history --yes')
      await sleep(SWEPT_MS)
      assert.match(await odradek(clone, 'cluster health', 7), /object-store-contested/)
      assert.match(await findingsOf(original), /object-store-contested/)
      assert.deepEqual(await valuesOf(original), ['a', 'b'])

      const question = await odradek(rebuilt, 'backup restore --yes', 1)
      const [, id] = /([\w-]+) \(another cluster/.exec(question)!
      await odradek(rebuilt, `backup restore ${id} --yes`)
      assert.deepEqual(await valuesOf(rebuilt), ['a', 'b'])
      assert.equal((await odradek(original, 'backup list')).match(/\(this\)/g)!.length, 2)

      await clone.stop()
      await odradek(original, 'cluster claim-store --yes')
      await odradek(original, 'backup restore --topic history --as old -c retention.ms=1 --yes', 1)
      await odradek(original, `backup restore ${id} --topic history --as old --yes`)
      assert.doesNotMatch(await findingsOf(original), /"kind":"object-store/)
    })
  }
})
