/** Runs a network thread, by handling the messages of the event loop. */
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { ChunkPool } from './chunk-pool.ts'
import { Inflow } from './inflow.ts'
import * as kinds from './messages.ts'
import { Relay, type RelayDeps } from './relay.ts'
import { type OnMessage, RingReader, RingWriter } from './ring.ts'

/** `verify` checks the CRCs of the batches in `bytes[start, end)`. */
export function runNetworkThread(
  verify: (bytes: Buffer, start: number, end: number) => boolean,
): void {
  const { toThread, toLoop, port, blocks }: kinds.ThreadData = workerData
  const shared = Buffer.from(blocks)
  // The event loop is woken once for all that one poll has brought.
  const ring = new RingWriter(toLoop, setImmediate)
  const pool = new ChunkPool()
  const deps: RelayDeps = { ring, port, pool, inflow: new Inflow(ring, pool), relays: new Map() }
  /** The relays that have been given bytes in this batch of messages. */
  const unflushed = new Set<Relay>()

  const onMessage: OnMessage = (kind, id, bytes, start, end) => {
    const relay = deps.relays.get(id)
    if (kind === kinds.ADOPT) new Relay(deps, id, receiveMessageOnPort(port)!.message)
    else if (kind === kinds.VERIFY) {
      const range = kinds.rangeIn(shared, bytes, start)
      ring.put(verify(range, 0, range.length) ? kinds.VALID : kinds.INVALID, id)
    } else if (relay === undefined) return
    else if (kind === kinds.BYTES || kind === kinds.SHARED_BYTES) {
      if (kind === kinds.BYTES) relay.queue(bytes, start, end)
      else relay.queueShared(kinds.rangeIn(shared, bytes, start))
      unflushed.add(relay)
    } else if (kind === kinds.AWAIT_DRAIN) relay.awaitDrain()
    else if (kind === kinds.READ_ON) relay.updateReading()
    else if (kind === kinds.CATCH_UP) relay.catchUp()
    else if (kind === kinds.END) relay.end()
    else if (kind === kinds.DESTROY) relay.destroy()
  }

  new RingReader(toThread, onMessage, () => {
    for (const relay of unflushed) relay.flush()
    unflushed.clear()
  })
  // Waiting for a ring does not keep a thread alive.
  setInterval(() => {}, 2 ** 31 - 1)
}
