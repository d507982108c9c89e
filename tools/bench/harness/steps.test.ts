import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { skip } from '../../../base/testing/skip.ts'
import { temporaryDirectory } from '../../rig/processes.ts'
import { stepEnvironmentOf, stepsBetween } from './steps.ts'

/** After a pause, one step blocks for 300 ms, and a later one uses 50 ms of CPU time. */
const PROGRAM = `
  const cpuMs = () => parseInt(fs.readFileSync('/proc/thread-self/schedstat', 'latin1')) / 1e6
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
  const work = () => { for (const endMs = cpuMs() + 50; cpuMs() < endMs; ); }
  setImmediate(() => setImmediate(() => {
    fs.writeSync(1, String(Date.now() + 1))
    setTimeout(() => { block(); setTimeout(() => { work(); setTimeout(() => {}, 5) }, 5) }, 5)
  }))`

describe('tools/bench/harness/steps', () => {
  it('tells the work of a step from the time in which its thread did not run', function () {
    if (process.platform !== 'linux') skip(this, 'because the probe reads /proc')
    const directory = temporaryDirectory('steps')
    try {
      const env = { ...process.env, ...stepEnvironmentOf(directory) }
      const fromMs = Number(execFileSync(process.execPath, ['-e', PROGRAM], { env }))
      const steps = stepsBetween([directory], fromMs)
      const cpuMs = steps['longest step CPU ms']!
      assert.ok(steps['longest step ms']! >= 299, JSON.stringify(steps))
      assert.ok(cpuMs > 40 && cpuMs < 150, JSON.stringify(steps))
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})
