/*
 * What the way between two nodes costs by itself: the real transport of replication, between a
 * leader and a follower that have no logs, and in turn with it a stream of grpc-js as it comes.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { cpuSecondsOf, stealSeconds } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'
import type { EndJob } from './transport-end.ts'

/** Until V8 has compiled what is hot. */
const WARM_BYTES = 600e6
const POLL_AGAIN_MS = 50
const TURNS = 2

interface Part {
  bytes: number
  seconds: number
  cpuSeconds: number
}

export async function transportRow({ seconds }: RowContext): Promise<Figures> {
  const stealBefore = stealSeconds()
  const [ours, raw] = [newPart(), newPart()]
  for (let turn = 0; turn < TURNS; turn++) {
    await measure(ours, false, seconds / TURNS)
    await measure(raw, true, seconds / TURNS)
  }
  const [cpu, rawCpu] = [cpuOf(ours), cpuOf(raw)]
  return {
    'MB/s': rateOf(ours),
    'CPU s/GB': cpu,
    'grpc-js alone MB/s': rateOf(raw),
    'grpc-js alone CPU s/GB': rawCpu,
    'ratio of CPU': cpu / rawCpu,
    'steal s': stealSeconds() - stealBefore,
  }
}

const newPart = (): Part => ({ bytes: 0, seconds: 0, cpuSeconds: 0 })
const rateOf = (part: Part) => part.bytes / 1e6 / part.seconds
const cpuOf = (part: Part) => part.cpuSeconds / (part.bytes / 1e9)

async function measure(part: Part, isRaw: boolean, seconds: number): Promise<void> {
  const [leader, follower] = [new End(), new End()]
  try {
    const port = await leader.ask({ isRaw, port: undefined })
    await follower.ask({ isRaw, port })
    while ((await follower.ask('received')) < WARM_BYTES) await sleep(POLL_AGAIN_MS)
    const pids = [leader.pid, follower.pid]
    const [bytesBefore, cpuBefore] = [await follower.ask('received'), cpuSecondsOf(pids)]
    const beganMs = performance.now()
    await sleep(seconds * 1000)
    part.bytes += (await follower.ask('received')) - bytesBefore
    part.cpuSeconds += cpuSecondsOf(pids) - cpuBefore
    part.seconds += (performance.now() - beganMs) / 1000
  } finally {
    follower.kill()
    leader.kill()
  }
}

class End {
  readonly #process = fork(fileURLToPath(new URL('transport-end.js', import.meta.url)))
  readonly #exit = new AbortController()

  constructor() {
    this.#process.once('exit', (code) => {
      this.#exit.abort(new Error(`an end of the stream has ended with ${code}`))
    })
  }

  get pid(): number {
    return this.#process.pid!
  }

  /** The answer is a number. */
  async ask(question: EndJob | 'received'): Promise<number> {
    this.#process.send(question)
    return Number((await once(this.#process, 'message', this.#exit))[0])
  }

  kill(): void {
    this.#process.kill('SIGKILL')
  }
}
