/** For each step of the node's migration, a data directory that needs it, and its result. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import { mirrorStatus } from '../../../libraries/client/admin/mirror.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { connect, string, topic } from '../../../libraries/client/client.ts'
import { runCommand } from '../../../tools/rig/command.ts'
import { prepareServer, type ServerProcess } from '../../../tools/rig/processes.ts'
import { FIXTURES, type Files, writeFiles } from '../fixture.ts'
import { clientOf } from '../node.ts'
import { quiet } from '../services.ts'

export interface MigrationCase {
  readonly step: number
  /** The name of the release that writes the fixture. */
  readonly release: string
  /** Prepares the running node of that release, whose command is `program`. */
  fill(server: ServerProcess, program: string): Promise<void>
  isMigrated(port: number): Promise<boolean>
}

const orders = topic('orders', { value: string })

async function sendOrder({ bootstrap }: ServerProcess): Promise<void> {
  await using client = await connect({ brokers: bootstrap, ...quiet })
  await client.admin.createTopics([orders], { partitions: 1, configs: { 'retention.ms': -1 } })
  await client.send(orders, { value: 'first' })
}

export const MIGRATION_CASES: readonly MigrationCase[] = [
  {
    step: 1,
    release: '0.7.0',
    fill: sendOrder,
    async isMigrated(port) {
      const cluster = clientOf(port)
      const software = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
      const { finalizedFeatures } = await cluster
        .request(undefined, apiVersions, software)
        .finally(() => cluster.close())
      return finalizedFeatures.some(
        ({ name, maxVersionLevel }) => name === 'odradek.version' && maxVersionLevel === 6,
      )
    },
  },
  {
    step: 2,
    release: '0.3.0',
    async fill({ bootstrap }, program) {
      const mirror = async (...words: string[]) => {
        const all = ['mirror', ...words, '--yes', '-b', bootstrap]
        const { code, output } = await runCommand(all, {}, program)
        assert.equal(code, 0, output)
      }
      const source = await prepareServer({ peer: 'odradek', program })
      try {
        await source.start()
        await sendOrder(source)
        await mirror('create', source.bootstrap)
        await mirror('promote')
        await using client = await connect({ brokers: bootstrap, ...quiet })
        await client.send(orders, { value: 'second' })
        await mirror('back', '--renumber')
      } finally {
        await source.remove()
      }
    },
    async isMigrated(port) {
      const cluster = clientOf(port)
      const status = await mirrorStatus(remoteRequests(cluster)).finally(() => cluster.close())
      return status?.returnNotes.find(({ topic }) => topic === orders.name)?.renumbered === 'true'
    },
  },
]

export const fixtureOf = (step: number): string => join(FIXTURES, `../migrations/${step}.json.gz`)

/** Creates a node with the data directory of the fixture, without starting it. */
export async function prepareMigrationNode({ step }: MigrationCase): Promise<ServerProcess> {
  const server = await prepareServer({ peer: 'odradek' })
  const files: Files = JSON.parse(gunzipSync(readFileSync(fixtureOf(step))).toString())
  writeFiles(files, server.dataDirectory)
  return server
}
