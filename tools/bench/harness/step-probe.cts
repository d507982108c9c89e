/**
 * Loaded into a node with `--require`. For each step (iteration) of the event loop that is busy for
 * a millisecond or more, it appends a line to the file STEP_FILE: the time at which the step ended,
 * its duration, and the thread's CPU time during it, all in milliseconds. The difference between
 * the last two is time in which the thread was blocked or not scheduled. It needs Linux.
 */
const files: typeof import('node:fs') = require('node:fs')
const { performance: timing }: typeof import('node:perf_hooks') = require('node:perf_hooks')

const REPORTED_MS = 1
/** CPU time is read after this much work, so that of a step can be too high by this much. */
const UNREAD_MS = 0.5

function recordSteps(path: string): void {
  const output = files.openSync(path, 'a')
  const schedule = files.openSync('/proc/thread-self/schedstat', 'r')
  const line = Buffer.alloc(128)
  const readCpuMs = (): number => {
    // This call makes the kernel update the counter, which otherwise waits for the next tick.
    process.cpuUsage()
    const length = files.readSync(schedule, line, 0, line.length, 0)
    return Number.parseInt(line.toString('latin1', 0, length), 10) / 1e6
  }
  const readBusyMs = (): number => timing.now() - timing.nodeTiming.idleTime
  let lastBusyMs = readBusyMs()
  let lastRead = { busyMs: lastBusyMs, cpuMs: readCpuMs() }
  const endStep = (): void => {
    const busyMs = readBusyMs()
    const stepMs = busyMs - lastBusyMs
    lastBusyMs = busyMs
    if (busyMs - lastRead.busyMs >= UNREAD_MS) {
      const cpuMs = readCpuMs()
      const workMs = Math.min(stepMs, cpuMs - lastRead.cpuMs)
      lastRead = { busyMs, cpuMs }
      if (stepMs >= REPORTED_MS)
        files.writeSync(output, `${Date.now()} ${stepMs.toFixed(2)} ${workMs.toFixed(2)}\n`)
    }
    // An unreferenced immediate runs in every iteration, but never wakes the event loop.
    setImmediate(endStep).unref()
  }
  endStep()
}

const stepFile = process.env['STEP_FILE']
// The node's threads and child processes load this file too.
delete process.env['STEP_FILE']
if (stepFile !== undefined) recordSteps(stepFile)
