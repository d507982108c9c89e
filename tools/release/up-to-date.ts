/** Skips a step of the build if nothing that it reads has changed. */
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { lockFile } from '../../base/real/lock.ts'

const LOCK_RETRY_MS = 200

/**
 * Runs `step` unless it has already succeeded with the same `files`, the same matches of `patterns`
 * and the same Node.js, which the file `stamp` records. All paths are relative to `root`. It
 * writes nothing otherwise, because the deployment checks mount the repository read-only.
 */
export async function ifOutdated(
  root: string,
  stamp: string,
  files: readonly string[],
  patterns: readonly string[],
  step: () => Promise<void>,
): Promise<void> {
  // A renamed or restored file keeps its mtime, but gets a new ctime.
  const lines = [...files, ...globSync(patterns, { cwd: root }).sort()].map(
    (file) => `${file} ${statSync(join(root, file)).ctimeMs}`,
  )
  const state = [process.version, process.platform, process.arch, ...lines].join('\n')
  const path = join(root, stamp)
  const isCurrent = () => existsSync(path) && readFileSync(path, 'utf8') === state
  if (isCurrent()) return
  mkdirSync(dirname(path), { recursive: true })
  using _lock = await lock(`${path}.lock`)
  if (isCurrent()) return
  rmSync(path, { force: true })
  await step()
  writeFileSync(path, state)
}

/** Tests that run concurrently may each ask for a build. */
async function lock(path: string): Promise<Disposable> {
  for (;;) {
    const held = lockFile(path)
    if (held !== undefined) return { [Symbol.dispose]: () => held.release() }
    await sleep(LOCK_RETRY_MS)
  }
}
