/** Tests and tools run from their sources, but start nodes and commands from the bundles. */
import { spawnSync } from 'node:child_process'
import { enableCompileCache } from 'node:module'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../..')
const COMPILE_CACHE = join(ROOT, 'dist/.compile-cache')
/** Tells child processes that the bundles are up to date. */
const IS_BUILT = 'IS_BUILT'

/**
 * Lets this process and its later threads and children keep stripped and compiled modules on disk.
 * Benchmarks do without it, because it would also speed up the programs that they measure.
 */
export function shareCompileCache(): void {
  // V8 reports imprecise coverage for cached functions.
  if (process.env['NODE_V8_COVERAGE'] !== undefined) return
  process.env['NODE_COMPILE_CACHE'] ??= COMPILE_CACHE
  enableCompileCache()
}

/** Builds if a source has changed. Call it while modules load, where no timeout applies. */
export function ensureBuilt(): void {
  if (process.env[IS_BUILT] === ROOT) return
  const script = join(ROOT, 'tools/release/build.ts')
  const env = { ...process.env, NODE_COMPILE_CACHE: COMPILE_CACHE }
  const { status } = spawnSync(process.execPath, [script], { env, stdio: ['ignore', 2, 2] })
  if (status !== 0) throw new Error('The build has failed')
  process.env[IS_BUILT] = ROOT
}

/** Returns the path of an up-to-date file in `dist`. */
export function built(path: string): string {
  ensureBuilt()
  return join(ROOT, 'dist', path)
}
