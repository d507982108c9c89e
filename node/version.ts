/** The program's version, commit and entry point. */
import { readFileSync } from 'node:fs'

/** The version in package.json. A test checks that the two match. */
export const VERSION = '0.8.0'

/** The oldest release whose nodes can run in one cluster with this one. */
export const OLDEST_PEER = '0.8.0'

/** The commit that this package was built from. Empty if it was built without Git. */
export const REVISION = readRevision()

/** The script behind the `odradek` command, for starting another process. */
export const PROGRAM = new URL('odradek.cjs', import.meta.url)

/** The bundled files of the web console. */
export const CONSOLE_FOLDER = new URL('console/', import.meta.url)

function readRevision(): string {
  try {
    return readFileSync(new URL('revision', import.meta.url), 'utf8').trim()
  } catch {
    return ''
  }
}
