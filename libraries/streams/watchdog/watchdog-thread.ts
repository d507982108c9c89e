/** The entry point of the watchdog thread. It loads the client and connects only when needed. */
import { writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { Activity } from './activity.ts'
import type { Heartbeats } from './heartbeats.ts'
import { Monitor, PULSE_MS } from './monitor.ts'
import type { MemberIdentity, ThreadOptions } from './watchdog.ts'

const STANDARD_ERROR = 2

const given: ThreadOptions = workerData
/** The latest result of the application's token function, for which the options have no token. */
let token = ''
const { login } = given.access
const isRelayed = login !== undefined && 'token' in login && login.token === ''
const options = isRelayed
  ? { ...given, access: { ...given.access, login: { ...login, token: () => token } } }
  : given
let member: MemberIdentity | undefined
let heartbeats: Promise<Heartbeats> | undefined

async function sendHeartbeat(): Promise<void> {
  if (member === undefined) return
  heartbeats ??= import('./heartbeats.ts').then(({ Heartbeats }) => new Heartbeats(options))
  await (await heartbeats).send(member)
}

/**
 * Writes to the file descriptor, because a worker's stderr goes through the blocked main thread.
 */
function log(line: string): void {
  try {
    writeSync(STANDARD_ERROR, `${line}\n`)
  } catch {
    // A full or closed pipe must not stop the heartbeats.
  }
}

const monitor = new Monitor(new Activity(options.readers, options.memory), {
  ...options,
  log,
  sendHeartbeat: () => void sendHeartbeat(),
  onEnded: (block) => parentPort!.postMessage(block),
})
parentPort!.on('message', async (message: MemberIdentity | { token: string } | 'end') => {
  if (message !== 'end') {
    if ('token' in message) token = message.token
    else member = message
    return
  }
  await heartbeats
  // In a worker, this ends only the thread.
  process.exit()
})
let checkedMs = performance.now()
setInterval(() => {
  const nowMs = performance.now()
  monitor.check(nowMs - checkedMs)
  checkedMs = nowMs
}, PULSE_MS)
