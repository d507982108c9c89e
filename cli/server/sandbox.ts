/** Finds the paths that a systemd unit hides from its node. */
import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

export interface Sandbox {
  /** Whether the unit has `ProtectHome`. */
  readonly hidesHome: boolean
  /** Whether the unit has `PrivateTmp`. */
  readonly hidesTmp: boolean
}

const HOME = /^\/(home|root|run\/user)(\/|$)/
const TMP = /^(\/var)?\/tmp(\/|$)/

/** Follows symbolic links, and accepts a path that does not exist yet. */
export function isHiddenBy({ hidesHome, hidesTmp }: Sandbox, path: string): boolean {
  let existing = resolve(path)
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing)
  return [path, realpathSync(existing)].some(
    (one) => (hidesHome && HOME.test(one)) || (hidesTmp && TMP.test(one)),
  )
}

export const hiddenDirectoryText = (path: string): string =>
  `the systemd unit hides ${path} from the node (ProtectHome, PrivateTmp); choose a data ` +
  'directory outside /home, /root, /tmp and /var/tmp, such as /var/lib/odradek/data'
