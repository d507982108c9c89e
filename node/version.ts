/** The program's version, commit and entry point. */
import { readFileSync } from 'node:fs'

/** The version in package.json. A test checks that the two match. */
export const VERSION = '0.8.0'

/** The oldest release whose nodes can run in one cluster with this one. */
export const OLDEST_PEER = '0.8.0'

/** The folder of the bundles. In the repository, this file can also run from its source. */
const BUILT = new URL(import.meta.url.endsWith('.ts') ? '../dist/node/' : './', import.meta.url)

/** The commit that this package was built from. Empty if it was built without Git. */
export const REVISION = readRevision()

/** The script behind the `odradek` command, for starting another process. */
export const PROGRAM = new URL('odradek.cjs', BUILT)

/** The bundled files of the web console. */
export const CONSOLE_FOLDER = new URL('console/', BUILT)

function readRevision(): string {
  try {
    return readFileSync(new URL('revision', BUILT), 'utf8').trim()
  } catch {
    return ''
  }
}
