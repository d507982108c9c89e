import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../base/testing/until.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'

describe('a program whose configFile gets a new password', () => {
  it('runs before and after the cluster gets it, and stops at an unknown one', async () => {
    const users = { admin: 'a', app: 'old' }
    await using cluster = await startCluster({
      nodes: 1,
      users,
      settings: { 'super.users': 'User:admin;User:app' },
      topics: ['notes'],
    })
    using directory = mkdtempDisposableSync(join(tmpdir(), 'odradek-password-'))
    const configFile = join(directory.path, 'client.properties')
    const write = (password: string) => {
      const lines = [
        `bootstrap.servers=${cluster.bootstrap}`,
        'security.protocol=SASL_PLAINTEXT',
        'sasl.mechanism=SCRAM-SHA-512',
        `sasl.jaas.config=ScramLoginModule required username="app" password="${password}";`,
      ]
      writeFileSync(configFile, lines.join('\n'))
    }
    write('old')
    const sasl = { user: 'admin', password: 'a' }
    await using root = await connect({ brokers: cluster.brokers, sasl })
    await using client = await connect({ configFile, log: () => {} })
    const notes = topic('notes', { value: string })
    const seen: (string | null)[] = []
    write('new')
    const consumer = await client.consume(notes, { group: 'g' }, ({ value }) => {
      seen.push(value)
    })
    const work = async (value: string) => {
      await client.send(notes, { value })
      await until(`${value} is consumed`, () => seen.includes(value))
    }
    await work('before')
    await root.admin.setPassword('app', 'new')
    // The node closes the old connections within two seconds.
    await sleep(2500)
    await work('after')
    await root.admin.setPassword('app', 'unknown')
    await assert.rejects(consumer.done, { code: 'denied' })
  })
})
