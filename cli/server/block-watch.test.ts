import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { skip } from '../../base/testing/skip.ts'
import { watchForBlocking } from './block-watch.ts'

const portOf = (server: Server) => (server.address() as AddressInfo).port

/** A client at descriptor 3 that reconnects once, and a node that reconnects after a while. */
const OTHERS = `
const net = require('node:net')
let hasGivenUp = false
const [peerPort, clientPort] = process.argv.slice(1).map(Number)
new net.Socket({ fd: 3 }).resume().on('end', () => {
  if (!hasGivenUp) process.exit(1)
  net.connect(clientPort, '127.0.0.1').on('close', () => process.exit(0)).resume()
})
setTimeout(() => {
  hasGivenUp = true
  net.connect(peerPort, '127.0.0.1')
}, 600)`

function isServed(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1').end('x')
    socket.on('error', () => {}).on('close', () => resolve(socket.bytesRead > 0))
    socket.resume()
  })
}

describe('cli/server/block-watch', () => {
  let servers: Server[] = []
  let stop: (() => void) | undefined
  let connected: Socket | undefined

  /** Watches two echo servers, one for nodes and one for clients, and connects a client. */
  async function watched(untilHangMs: number) {
    servers = [0, 1].map(() => createServer((socket) => socket.pipe(socket)))
    await Promise.all(servers.map((one) => once(one.listen(0, '127.0.0.1'), 'listening')))
    const [peerPort, clientPort] = servers.map(portOf) as [number, number]
    connected = connect(clientPort, '127.0.0.1')
    await Promise.all([once(servers[1]!, 'connection'), once(connected, 'connect')])
    stop = watchForBlocking({
      peerPort,
      clientPorts: [clientPort],
      blockedMs: 100,
      untilHangMs: () => untilHangMs,
      onDisconnected() {},
      onError: assert.ifError,
    })
    return { peerPort, clientPort, client: connected }
  }

  before(function () {
    if (process.platform !== 'linux') skip(this, 'it needs /proc')
  })

  afterEach(() => {
    stop?.()
    connected?.destroy()
    for (const server of servers) server.close()
  })

  it('keeps the clients during a stall that is shorter than a hang', async () => {
    const { peerPort, client } = await watched(600_000)
    const peer = `require('node:net').connect(${peerPort}, '127.0.0.1')
      setTimeout(() => process.exit(), 1000)`
    spawnSync(process.execPath, ['-e', peer], { stdio: 'ignore' })
    let echo = ''
    for await (const bytes of client.end('x')) echo += bytes
    assert.equal(echo, 'x')
  })

  it('disconnects old and new clients once another node has given up', async () => {
    const { peerPort, clientPort, client } = await watched(0)
    const { fd } = (client as unknown as { _handle: { fd: number } })._handle
    const words = ['-e', OTHERS, String(peerPort), String(clientPort)]
    const { status } = spawnSync(process.execPath, words, {
      stdio: ['ignore', 'ignore', 'ignore', fd],
      timeout: 60_000,
    })
    assert.equal(status, 0)
    // The child process competes for connections until it has been told that the stall is over.
    for (let inRow = 0; inRow < 20;) inRow = (await isServed(clientPort)) ? inRow + 1 : 0
  })
})
