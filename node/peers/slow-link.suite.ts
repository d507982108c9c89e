import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline, Transform } from 'node:stream'
import { KEEP_ALIVE_MS } from '../../base/timings.ts'
import { RAFT_EXCHANGE } from '../../proto/methods.ts'
import { realStage, StageNode } from './testing/stage.ts'

const BYTES_PER_MS = 1000

/** Limits each connection separately, as TCP's slow start does on a long link. */
async function slowProxy(host: string, port: number) {
  const proxy = createServer((client) => {
    const throttle = new Transform({
      transform: (chunk, _, done) => setTimeout(done, chunk.length / BYTES_PER_MS, null, chunk),
    })
    pipeline(client, throttle, connect(port, host), client, () => {})
  })
  await once(proxy.listen(0, host), 'listening')
  return proxy
}

describe('node/peers: a slow link', () => {
  it('stays up while a Raft message takes longer than a ping may', async () => {
    const stage = realStage()
    const [one, two] = [new StageNode(stage, 1), new StageNode(stage, 2)]
    const ignore = { onMessage() {}, onDrain() {}, onClose() {} }
    const received: number[] = []
    two.service.routeStream(RAFT_EXCHANGE, () => {
      return { ...ignore, onMessage: ({ length }) => received.push(length) }
    })
    await Promise.all([one.serve(), two.serve()])
    const { host, port } = two.address
    const proxy = await slowProxy(host, port)
    try {
      one.peers.setNodes(new Map([[2, { host, port: (proxy.address() as AddressInfo).port }]]))
      await stage.until(() => one.peers.isUp(2))
      const message = Buffer.alloc(4 * KEEP_ALIVE_MS * BYTES_PER_MS)
      one.peers.peer(2).stream(RAFT_EXCHANGE, ignore).send(message)
      await stage.until(() => received.length + one.downs.length > 0)
      assert.deepEqual([received, one.downs], [[message.length], []])
    } finally {
      await Promise.all([one.end(), two.end()])
      await once(proxy.close(), 'close')
    }
  })
})
