import { existsSync } from 'node:fs'
import { resolve } from 'node:path'

/**
 * Returns the file from which a built checkout of any release runs a module, such as `node/node`.
 * Releases up to 0.8.0 compile their modules into `dist`.
 */
export function moduleIn(checkout: string, name: string): string {
  const runsSources = existsSync(resolve(checkout, 'tools/release/build.ts'))
  return resolve(checkout, runsSources ? `${name}.ts` : `dist/${name}.js`)
}
