/**
 * Mocha root hooks that fail a run if it leaks resources: timers, sockets, servers or requests that
 * keep the event loop alive, or open files. An unhandled rejection fails the current test.
 */
import { readdirSync, readlinkSync } from 'node:fs'

const WAIT_LIMIT_MS = 20_000
const POLL_AGAIN_MS = 20

let before = new Map<string, number>()

/** Mocha ignores unhandled rejections, but attributes an exception to the current test. */
function rethrow(reason: unknown): never {
  throw reason
}

/** The hooks limit their own waiting, so a short `--timeout` does not apply to them. */
export const mochaHooks = {
  async beforeAll(this: Mocha.Context): Promise<void> {
    this.timeout(0)
    // A worker removes all listeners after each file.
    process.on('unhandledRejection', rethrow)
    await turn()
    before = resources()
  },
  async afterAll(this: Mocha.Context): Promise<void> {
    this.timeout(0)
    await turn()
    let leaks = leaked()
    for (
      let waitedMs = 0;
      leaks.length > 0 && waitedMs < WAIT_LIMIT_MS;
      waitedMs += POLL_AGAIN_MS
    ) {
      await new Promise((resolve) => setTimeout(resolve, POLL_AGAIN_MS))
      await turn()
      leaks = leaked()
    }
    if (leaks.length > 0) throw new Error(`left behind by the tests: ${leaks.join(', ')}`)
  },
}

/** Waits one turn, so that both counts include mocha's own timer and exclude our polling timer. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function leaked(): string[] {
  const leaks: string[] = []
  for (const [kind, count] of resources()) {
    const more = count - (before.get(kind) ?? 0)
    if (more > 0) leaks.push(`${more} x ${kind}`)
  }
  return leaks
}

function resources(): Map<string, number> {
  const counts = new Map<string, number>()
  for (const kind of [...process.getActiveResourcesInfo(), ...openFiles()]) {
    // Immediates finish by themselves, and this check runs in one.
    if (kind !== 'Immediate') counts.set(kind, (counts.get(kind) ?? 0) + 1)
  }
  return counts
}

/** Returns the paths of the regular files that this process has open. Linux only. */
function openFiles(): string[] {
  if (process.platform !== 'linux') return []
  const paths: string[] = []
  for (const name of readdirSync('/proc/self/fd')) {
    try {
      const path = readlinkSync(`/proc/self/fd/${name}`)
      if (isRegular(path)) paths.push(`open file ${path}`)
    } catch {
      // This was the descriptor used to list the directory, which is now closed.
    }
  }
  return paths
}

function isRegular(path: string): boolean {
  return path.startsWith('/') && !path.startsWith('/dev/') && !path.startsWith('/proc/')
}
