/** The entry point of a network thread. */
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { ChunkPool } from './chunk-pool.ts'
import { Inflow } from './inflow.ts'
import {
  ADOPT,
  AWAIT_DRAIN,
  BYTES,
  CATCH_UP,
  DESTROY,
  END,
  READ_ON,
  type ThreadData,
} from './messages.ts'
import { Relay, type RelayDeps } from './relay.ts'
import { RingReader, RingWriter } from './ring.ts'

const { toThread, toLoop, port }: ThreadData = workerData
// The event loop is woken once for all that one poll has brought.
const ring = new RingWriter(toLoop, setImmediate)
const pool = new ChunkPool()
const deps: RelayDeps = { ring, port, pool, inflow: new Inflow(ring, pool), relays: new Map() }
/** The relays that have been given bytes in this batch of messages. */
const unflushed = new Set<Relay>()

function onMessage(kind: number, id: number, bytes: Buffer, start: number, end: number): void {
  if (kind === ADOPT) return void new Relay(deps, id, receiveMessageOnPort(port)!.message)
  const relay = deps.relays.get(id)
  if (relay === undefined) return
  if (kind === BYTES) {
    relay.queue(bytes, start, end)
    unflushed.add(relay)
  } else if (kind === AWAIT_DRAIN) relay.awaitDrain()
  else if (kind === READ_ON) relay.updateReading()
  else if (kind === CATCH_UP) relay.catchUp()
  else if (kind === END) relay.end()
  else if (kind === DESTROY) relay.destroy()
}

new RingReader(toThread, onMessage, () => {
  for (const relay of unflushed) relay.flush()
  unflushed.clear()
})
// Waiting for a ring does not keep a thread alive.
setInterval(() => {}, 2 ** 31 - 1)
