/** The entry point of the lock thread. It loads the client and connects only when needed. */
import { parentPort, workerData } from 'node:worker_threads'
import type { Cluster } from '../client/cluster.ts'
import { ENDED_JOBS, type LockHolder, type LockMessage, PULSE_MS, TURNS } from './lock-keeper.ts'

/** A broker keeps the locks of a broken connection for two seconds, so this must be less. */
const EXTEND_EVERY_MS = 300
/** A process is stuck after this many lock durations without an event loop turn or a job's end. */
const STUCK_LOCKS = 10

/** A worker whose locks are extended, with the connections for that. */
interface Extender {
  readonly holder: LockHolder
  cluster?: Cluster
  /** The nodes that have yet to respond. */
  readonly busy: Set<number>
}

const counters: Int32Array = workerData
const kept = new Map<string, Extender>()
const loadClient = () =>
  Promise.all([
    import('../client/options/access.ts'),
    import('../../base/wire/messages/79-share-acknowledge.ts'),
  ])
let client: ReturnType<typeof loadClient> | undefined

/** Stands for the metadata request in `busy`. */
const ANY_NODE = -1

/** Failures are ignored, because the next round tries again and the worker reports lost locks. */
async function extend(one: Extender): Promise<void> {
  client ??= loadClient()
  const [{ clusterOf }, { shareAcknowledge }] = await client
  const { access, topic, groupId, memberId } = one.holder
  if (kept.get(memberId) !== one) return
  one.cluster ??= clusterOf(access)
  const { cluster, busy } = one
  const unlessBusy = async (nodeId: number, request: () => Promise<unknown>) => {
    if (busy.has(nodeId)) return
    busy.add(nodeId)
    await request().catch(() => {})
    busy.delete(nodeId)
  }
  const refreshed = unlessBusy(ANY_NODE, () => cluster.refresh(topic))
  if (cluster.known(topic) === undefined) await refreshed
  const body = { groupId, memberId, shareSessionEpoch: 0, extendsLocks: true, topics: [] }
  for (const { leaderId } of cluster.known(topic)?.partitions ?? []) {
    void unlessBusy(leaderId, () => cluster.request(leaderId, shareAcknowledge, body))
  }
}

parentPort!.on('message', async (message: LockMessage) => {
  if (message === null) {
    await client
    // In a worker thread, this ends only the thread.
    process.exit()
  }
  const memberId = typeof message === 'string' ? message : message.memberId
  void kept.get(memberId)?.cluster?.close()
  if (typeof message === 'string') kept.delete(memberId)
  else kept.set(memberId, { holder: message, busy: new Set() })
})

/** The last value of each counter, and when it was first seen. */
const seen = [TURNS, ENDED_JOBS].map(() => ({ count: 0, sinceMs: performance.now() }))
let extendedAtMs = 0
setInterval(() => {
  const nowMs = performance.now()
  const stillMs = seen.map((last, at) => {
    const count = Atomics.load(counters, at)
    if (count !== last.count) Object.assign(last, { count, sinceMs: nowMs })
    return nowMs - last.sinceMs
  })
  if (Math.min(stillMs[TURNS]!, nowMs - extendedAtMs) < EXTEND_EVERY_MS) return
  extendedAtMs = nowMs
  for (const one of kept.values()) {
    if (Math.min(...stillMs) < STUCK_LOCKS * one.holder.lockMs) void extend(one)
  }
}, PULSE_MS)
