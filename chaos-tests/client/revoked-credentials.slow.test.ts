/** Access ends with its credential, also on connections that are open. */
import assert from 'node:assert/strict'
import net from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ISocketFactory, Kafka, logLevel } from 'kafkajs'
import { until } from '../../base/testing/until.ts'
import { connect } from '../../libraries/client/connect.ts'
import { startCluster } from '../../testing/cluster.ts'

const MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512'] as const
/** Twice the interval at which a node checks its connections. */
const CHECKED_MS = 4000

describe('a revoked credential', () => {
  it('closes the connections of a new password or a deleted user, and no others', async () => {
    const users = { admin: 'a', same: 'old', changed: 'old', deleted: 'old' }
    await using cluster = await startCluster({ nodes: 1, users })
    const { brokers } = cluster
    await using client = await connect({ brokers, sasl: { user: 'admin', password: 'a' } })
    const closed: string[] = []
    const clients = ['same', 'changed', 'deleted'].flatMap((username) =>
      MECHANISMS.map((mechanism) => {
        const socketFactory: ISocketFactory = ({ host, port, onConnect }) =>
          net
            .connect(port, host, onConnect)
            .on('close', () => closed.push(`${username} ${mechanism}`))
        const sasl = { mechanism, username, password: 'old' } as never
        const timeouts = { connectionTimeout: 60_000, authenticationTimeout: 60_000 }
        const config = { brokers, sasl, socketFactory, logLevel: logLevel.NOTHING, ...timeouts }
        return new Kafka(config).admin()
      }),
    )
    try {
      await Promise.all(clients.map((one) => one.connect()))
      await client.admin.setPassword('same', 'old')
      await client.admin.setPassword('changed', 'new')
      await client.admin.deleteUser('deleted')
      await until('six connections are closed', () => closed.length >= 6)
      await sleep(CHECKED_MS)
      const expected = ['changed', 'deleted'].flatMap((user) =>
        MECHANISMS.map((one) => `${user} ${one}`),
      )
      assert.deepEqual(closed.sort(), expected)
    } finally {
      await Promise.all(clients.map((one) => one.disconnect()))
    }
  })
})
