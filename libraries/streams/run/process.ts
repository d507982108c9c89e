/** Access to the host process: the cache directory and the host name. */

import { homedir, hostname, tmpdir } from 'node:os'
import { join } from 'node:path'

/** Returns the directory for data that can safely be deleted at any time. */
export function cacheDirectory(): string {
  return join(process.env['XDG_CACHE_HOME'] || join(home(), '.cache'), 'odradek/streams')
}

export { hostname }

/** Falls back to the temporary directory, since a container's user may have no passwd entry. */
function home(): string {
  try {
    return homedir()
  } catch {
    return tmpdir()
  }
}
