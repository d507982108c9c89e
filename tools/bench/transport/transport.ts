/**
 * Measures the replication transport in isolation, between a leader and a follower without
 * partition logs. Runs alternate with a plain grpc-js stream as the baseline.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { sleep } from '../../rig/processes.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf, stealSeconds } from '../harness/measure.ts'
import type { EndJob } from './transport-end.ts'

/** Bytes to transfer before measuring, so that V8 has compiled the hot paths. */
const WARM_BYTES = 600e6
const POLL_MS = 50
const TURNS = 2

interface Totals {
  bytes: number
  seconds: number
  cpuSeconds: number
}

export async function transportBenchmark({ seconds }: BenchmarkContext): Promise<Results> {
  const stealBefore = stealSeconds()
  const [ours, raw] = [newTotals(), newTotals()]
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

const newTotals = (): Totals => ({ bytes: 0, seconds: 0, cpuSeconds: 0 })
const rateOf = (totals: Totals) => totals.bytes / 1e6 / totals.seconds
const cpuOf = (totals: Totals) => totals.cpuSeconds / (totals.bytes / 1e9)

async function measure(totals: Totals, isRaw: boolean, seconds: number): Promise<void> {
  const [leader, follower] = [new End(), new End()]
  try {
    const port = await leader.call({ isRaw, port: undefined })
    await follower.call({ isRaw, port })
    while ((await follower.call('received')) < WARM_BYTES) await sleep(POLL_MS)
    const pids = [leader.pid, follower.pid]
    const [bytesBefore, cpuBefore] = [await follower.call('received'), cpuSecondsOf(pids)]
    const beganMs = performance.now()
    await sleep(seconds * 1000)
    totals.bytes += (await follower.call('received')) - bytesBefore
    totals.cpuSeconds += cpuSecondsOf(pids) - cpuBefore
    totals.seconds += (performance.now() - beganMs) / 1000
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
      this.#exit.abort(new Error(`a transport process exited with code ${code}`))
    })
  }

  get pid(): number {
    return this.#process.pid!
  }

  /** Sends a command to the child process and returns its numeric reply. */
  async call(command: EndJob | 'received'): Promise<number> {
    this.#process.send(command)
    return Number((await once(this.#process, 'message', this.#exit))[0])
  }

  kill(): void {
    this.#process.kill('SIGKILL')
  }
}
