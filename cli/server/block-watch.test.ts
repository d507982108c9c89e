import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { skip } from '../../base/testing/skip.ts'
import { watchForBlocking } from './block-watch.ts'

const portOf = (server: Server) => (server.address() as AddressInfo).port

/** A client at descriptor 3, and a node that reconnects after a while. */
const OTHERS = `
const net = require('node:net')
let hasGivenUp = false
new net.Socket({ fd: 3 }).on('end', () => process.exit(hasGivenUp ? 0 : 1)).resume()
setTimeout(() => {
  hasGivenUp = true
  net.connect(Number(process.argv[1]), '127.0.0.1')
}, 600)`

describe('cli/server/block-watch', () => {
  it('disconnects the clients once another node has given up', async function () {
    if (process.platform !== 'linux') skip(this, 'it needs /proc')
    const servers = [0, 1].map(() => createServer((socket) => socket.resume()))
    await Promise.all(servers.map((one) => once(one.listen(0, '127.0.0.1'), 'listening')))
    const [peerPort, clientPort] = servers.map(portOf) as [number, number]
    const client = connect(clientPort, '127.0.0.1')
    await Promise.all([once(servers[1]!, 'connection'), once(client, 'connect')])
    const stop = watchForBlocking({
      ...{ peerPort, clientPorts: [clientPort], blockedMs: 100 },
      onDisconnected() {},
      onError: assert.ifError,
    })
    try {
      const { fd } = (client as unknown as { _handle: { fd: number } })._handle
      const { status } = spawnSync(process.execPath, ['-e', OTHERS, String(peerPort)], {
        stdio: ['ignore', 'ignore', 'ignore', fd],
        timeout: 60_000,
      })
      assert.equal(status, 0)
    } finally {
      stop()
      client.destroy()
      for (const server of servers) server.close()
    }
  })
})
