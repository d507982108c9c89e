/** The entry point of the watchdog's thread. It loads the client, and connects, only at need. */
import { writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { Activity } from './activity.ts'
import type { Heartbeats } from './heartbeats.ts'
import { Monitor, PULSE_MS } from './monitor.ts'
import type { MemberIdentity, ThreadOptions } from './watchdog.ts'

const STANDARD_ERROR = 2

const options: ThreadOptions = workerData
let member: MemberIdentity | undefined
let heartbeats: Promise<Heartbeats> | undefined

async function sendHeartbeat(): Promise<void> {
  if (member === undefined) return
  heartbeats ??= import('./heartbeats.ts').then(({ Heartbeats }) => new Heartbeats(options))
  await (await heartbeats).send(member)
}

/** Directly: the streams of a thread go by way of the event loop that is blocked. */
function say(line: string): void {
  try {
    writeSync(STANDARD_ERROR, `${line}\n`)
  } catch {
    // A pipe that is full or closed must not end the heartbeats.
  }
}

const monitor = new Monitor(new Activity(options.readers, options.memory), {
  ...options,
  say,
  sendHeartbeat: () => void sendHeartbeat(),
  onEnded: (block) => parentPort!.postMessage(block),
})
parentPort!.on('message', async (message: MemberIdentity | 'end') => {
  if (message !== 'end') {
    member = message
    return
  }
  await heartbeats
  // Ends this thread alone.
  process.exit()
})
let lookedMs = performance.now()
setInterval(() => {
  const nowMs = performance.now()
  monitor.look(nowMs - lookedMs)
  lookedMs = nowMs
}, PULSE_MS)
