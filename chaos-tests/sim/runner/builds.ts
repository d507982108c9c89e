/** The code that a node runs: either this build or another one in a mixed-version cluster. */
import { existsSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { loadSettings } from '../../../kafka/config/load.ts'
import { Node } from '../../../node/node.ts'

export interface Build {
  readonly loadSettings: typeof loadSettings
  readonly start: typeof Node.start
}

/**
 * The modules that define error classes. They resolve to this build's copies, so that `instanceof`
 * in another build recognises the simulation's errors.
 */
const SHARED: ReadonlySet<string> = new Set([
  'base/assert.js',
  'base/errors.js',
  'base/object-store.js',
  'base/rpc.js',
])

export const OWN_BUILD: Build = { loadSettings, start: Node.start.bind(Node) }

/**
 * Loads the build in `directory`, a built checkout of another release or commit with its
 * dependencies installed. Call it at most once per process.
 */
export async function loadBuild(directory: string): Promise<Build> {
  const other = `${pathToFileURL(resolve(directory, 'dist')).href}/`
  const own = new URL('../../../', import.meta.url).href
  registerHooks({
    resolve(specifier, context, next) {
      const found = next(specifier, context)
      const name = found.url.slice(other.length)
      return found.url.startsWith(other) && SHARED.has(name) ? { ...found, url: own + name } : found
    },
  })
  // Older builds keep the settings code elsewhere.
  const config = ['kafka/config', 'config', 'node/config'].find((folder) =>
    existsSync(resolve(directory, 'dist', folder)),
  )
  const settings = (await import(`${other}${config}/load.js`)) as Pick<Build, 'loadSettings'>
  const node = (await import(`${other}node/node.js`)) as { Node: typeof Node }
  return { loadSettings: settings.loadSettings, start: node.Node.start.bind(node.Node) }
}
