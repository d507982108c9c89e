import { registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'
import { loadSettings } from '../../../kafka/config/load.ts'
import { Node } from '../../../node/node.ts'
import { moduleIn } from '../../../tools/rig/checkouts.ts'

export interface Build {
  readonly loadSettings: typeof loadSettings
  readonly start: typeof Node.start
}

/**
 * The modules that define error classes. They resolve to this build's copies, so that `instanceof`
 * in another build recognises the simulation's errors.
 */
const SHARED = ['base/assert', 'base/errors', 'base/object-store', 'base/rpc']

export const OWN_BUILD: Build = { loadSettings, start: Node.start.bind(Node) }

/**
 * Loads the build in `directory`, a built checkout of another release or commit with its
 * dependencies installed. Call it at most once per process.
 */
export async function loadBuild(directory: string): Promise<Build> {
  const urlOf = (name: string) => pathToFileURL(moduleIn(directory, name)).href
  const own = new Map(
    SHARED.map((name) => [urlOf(name), import.meta.resolve(`../../../${name}.ts`)]),
  )
  registerHooks({
    resolve(specifier, context, next) {
      const found = next(specifier, context)
      const url = own.get(found.url)
      return url === undefined ? found : { url }
    },
  })
  const settings = (await import(urlOf('kafka/config/load'))) as Pick<Build, 'loadSettings'>
  const node = (await import(urlOf('node/node'))) as { Node: typeof Node }
  return { loadSettings: settings.loadSettings, start: node.Node.start.bind(node.Node) }
}
