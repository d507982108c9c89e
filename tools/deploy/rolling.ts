/**
 * Performs a rolling restart: each node is stopped, started and ready before the next one. An
 * idempotent producer and a consumer group keep running. No send may fail, no record may be lost or
 * duplicated, and no partition may stall for long.
 */
import { availableParallelism, loadavg } from 'node:os'
import { sleep } from '../rig/processes.ts'
import { Load } from './load.ts'

const SETTLE_MS = 3000
/** The duration of the baseline run without restarts, which measures the machine's own pauses. */
const BASELINE_MS = 6000
const NODES = 3
/** The longest pause allowed on an idle machine. The limit scales with the load per core. */
const PAUSE_MAX_MS = 500
/**
 * A send that hits a restart needs four round trips instead of one: the failed attempt, a metadata
 * request, and up to two attempts at the new leader, which may not know yet that it leads. On a
 * busy machine, each can take as long as the longest pause of the baseline run.
 */
const TRIPS = 4

/** `restart` must stop node k (counted from 0), start it, and wait until it is ready. */
export async function rollingRestart(
  bootstrap: string,
  restart: (k: number) => Promise<void>,
): Promise<string> {
  const load = new Load(bootstrap.split(','), 'check-restart')
  await load.start()
  let result: Awaited<ReturnType<Load['stop']>>
  let baselineMs = 0
  const loadBefore = waitingPerCore()
  let pauseMs = 0
  try {
    await sleep(SETTLE_MS)
    load.takePauseMs()
    await sleep(BASELINE_MS)
    baselineMs = load.takePauseMs()
    for (let k = 0; k < NODES; k++) await restart(k)
    await sleep(SETTLE_MS)
    pauseMs = load.takePauseMs()
  } finally {
    result = await load.stop()
  }
  const { sent, failures, longestSendMs, lost, doubled, unseen, megabytesPerSecond } = result
  const sums = `${failures.length} failed, ${lost} lost, ${doubled} duplicated, ${unseen} unseen`
  const waiting = Math.max(1, loadBefore, waitingPerCore())
  const limitMs = PAUSE_MAX_MS * waiting + TRIPS * baselineMs
  const summary =
    `${sent} records at ${megabytesPerSecond.toFixed(1)} MB/s: ${sums}, longest send ` +
    `${longestSendMs} ms; longest partition pause ${Math.round(pauseMs)} ms (baseline: ` +
    `${Math.round(baselineMs)} ms, load per core: ${waiting.toFixed(1)}, ` +
    `limit: ${Math.round(limitMs)} ms)`
  if (failures.length + lost + doubled + unseen > 0 || sent === 0) {
    throw new Error(`${summary}; ${failures[0] ?? ''}`)
  }
  if (pauseMs > limitMs) throw new Error(`a partition stalled for too long: ${summary}`)
  return summary
}

/** Returns the one-minute load average per core. */
function waitingPerCore(): number {
  return loadavg()[0]! / availableParallelism()
}
