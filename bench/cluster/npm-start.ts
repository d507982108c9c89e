/*
 * What a person waits for after `npm start` in a built tree: three nodes on this machine that are ready.
 * Beside it how long the cluster itself took, as it says.
 */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Figures } from '../rows.ts'

/** Compiled, this file is in dist/bench. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const GIVE_UP_MS = 120_000
/** Likely free, as are those of the other nodes. */
const PORTS = { from: 20_000, to: 31_000 }
const READY = /ready in ([\d.]+) s/

export async function npmStartRow(): Promise<Figures> {
  const port = randomInt(PORTS.from, PORTS.to)
  const beganMs = performance.now()
  const words = ['start', '--silent', '--', '--ephemeral', '--port', String(port)]
  const child = spawn('npm', words, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] })
  const timer = setTimeout(() => child.kill('SIGTERM'), GIVE_UP_MS)
  const ended = once(child, 'exit')
  let said = ''
  try {
    for await (const chunk of child.stdout) {
      said += String(chunk)
      const [, clusterS] = READY.exec(said) ?? []
      if (clusterS === undefined) continue
      return { 'ready s': (performance.now() - beganMs) / 1000, 'cluster s': Number(clusterS) }
    }
    throw new Error(`npm start ended: ${said}`)
  } finally {
    clearTimeout(timer)
    child.kill('SIGTERM')
    await ended
  }
}
