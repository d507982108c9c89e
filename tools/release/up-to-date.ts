/** Skips a step of the build if nothing that it reads has changed. */
import { globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/**
 * Runs `step` unless it has already succeeded with the same `files`, the same matches of `patterns`
 * and the same Node.js, which the file `stamp` records. All paths are relative to `root`.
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
  mkdirSync(dirname(path), { recursive: true })
  if (readFileSync(path, { encoding: 'utf8', flag: 'a+' }) === state) return
  rmSync(path)
  await step()
  writeFileSync(path, state)
}
