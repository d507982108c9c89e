/** The entry point of the keep-alive thread. It loads the client and connects only when needed. */
import { writeSync } from 'node:fs'
import { parentPort } from 'node:worker_threads'
import { Activity } from './activity.ts'
import type { Beats } from './beats.ts'
import type { Kept, ThreadMessage } from './keep-alive.ts'
import { Monitor, PULSE_MS } from './monitor.ts'

const STANDARD_ERROR = 2

class Member {
  kept: Kept
  readonly monitor: Monitor
  readonly #activity: Activity
  #beats: Promise<Beats> | undefined

  constructor(id: number, kept: Kept) {
    const { name, readers, memory } = kept
    this.kept = kept
    this.#activity = new Activity(readers, memory)
    this.monitor = new Monitor(this.#activity, {
      ...kept,
      app: name,
      log: readers.length === 0 ? () => {} : log,
      sendHeartbeat: () => void this.#beat(),
      onEnded: (block) => parentPort!.postMessage({ id, block }),
    })
  }

  /** The next beat connects with the latest credentials. */
  disconnect(): void {
    void this.#beats?.then((beats) => beats.close())
    this.#beats = undefined
  }

  async #beat(): Promise<void> {
    const { access, beat, clockOffsetMs } = this.kept
    if (access === undefined || beat === undefined) return
    loaded ??= import('./beats.ts')
    this.#beats ??= loaded.then(({ Beats }) => new Beats(access, this.#activity))
    await (await this.#beats).send(beat, Number(process.hrtime.bigint()) / 1e6 + clockOffsetMs)
  }
}

/** Writes to the file descriptor, because a worker's stderr goes through the main thread. */
function log(line: string): void {
  try {
    writeSync(STANDARD_ERROR, `${line}\n`)
  } catch {
    // A full or closed pipe must not stop the heartbeats.
  }
}

const members = new Map<number, Member>()
let loaded: Promise<typeof import('./beats.ts')> | undefined

parentPort!.on('message', async (message: ThreadMessage) => {
  if (message === 'end') {
    await loaded
    // In a worker, this ends only the thread.
    process.exit()
  }
  const { id, change } = message
  const member = members.get(id)
  if (change === null || 'access' in change) member?.disconnect()
  if (change === null) members.delete(id)
  else if (member === undefined) members.set(id, new Member(id, change as Kept))
  else member.kept = { ...member.kept, ...change }
})

let checkedMs = performance.now()
setInterval(() => {
  const nowMs = performance.now()
  for (const { monitor } of members.values()) monitor.check(nowMs - checkedMs)
  checkedMs = nowMs
}, PULSE_MS)
