/**
 * Measures the time from `npm start` in a built tree until the three local nodes are ready. Also
 * reports the startup time that the cluster itself prints.
 */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Results } from '../harness/benchmark.ts'

/** The repository root, relative to this file's compiled location in dist/tools/bench/cluster. */
const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const WAIT_LIMIT_MS = 120_000
/** A range in which the ports of all three nodes are likely to be free. */
const PORTS = { from: 20_000, to: 31_000 }
const READY = /ready in ([\d.]+) s/

export async function npmStartBenchmark(): Promise<Results> {
  const port = randomInt(PORTS.from, PORTS.to)
  const beganMs = performance.now()
  const args = ['start', '--silent', '--', '--ephemeral', '--port', String(port)]
  const child = spawn('npm', args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] })
  const timer = setTimeout(() => child.kill('SIGTERM'), WAIT_LIMIT_MS)
  const ended = once(child, 'exit')
  let output = ''
  try {
    for await (const chunk of child.stdout) {
      output += String(chunk)
      const [, clusterS] = READY.exec(output) ?? []
      if (clusterS === undefined) continue
      return { 'ready s': (performance.now() - beganMs) / 1000, 'cluster s': Number(clusterS) }
    }
    throw new Error(`npm start exited before it was ready: ${output}`)
  } finally {
    clearTimeout(timer)
    child.kill('SIGTERM')
    await ended
  }
}
