/** Reads a node's settings from a properties file and from `--set key=value` flags. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { UserError } from '../../base/errors.ts'
import { decodeText } from '../../base/text.ts'
import { loadSettings, type Profile } from '../../kafka/config/load.ts'
import { shownName } from '../../kafka/config/secrets.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { plainValue } from '../../libraries/client/options/setting-units.ts'

/** Everything that a node's process is started with, and that determines its settings. */
export interface Launch {
  readonly file: string
  readonly environment: Readonly<Record<string, string | undefined>>
  /** `key=value` settings that override the file. */
  readonly flags: readonly string[]
  readonly profile: Profile
}

/** The properties file in a node's folder, as `odradek cluster init` writes it. */
export const SETTINGS_FILE = 'server.properties'

export const isNodeFolder = (path: string): boolean => existsSync(join(path, SETTINGS_FILE))

export const settingsFileIn = (path: string): string =>
  isNodeFolder(path) ? join(path, SETTINGS_FILE) : path

/** Loads the settings for `start` and for every command that acts on a node. Throws UserError. */
export function settingsOfLaunch({ file, environment, flags, profile }: Launch): Settings {
  const text = readSettingsFile(file)
  return loadSettings({
    file: { path: file, text },
    environment,
    flags: splitFlags(flags),
    profile,
  })
}

/** Reads a configuration file. Throws UserError with the reason if that fails. */
export function readSettingsFile(path: string): string {
  try {
    return decodeText(readFileSync(path), path)
  } catch (error) {
    if (error instanceof UserError) throw error
    throw new UserError(`cannot read ${path}: ${whyNot(error)}`, 2, { cause: error })
  }
}

function whyNot(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return 'no such file'
  if (code === 'EISDIR') return 'it is a directory'
  return code === 'EACCES' ? 'permission denied' : message
}

/** Parses `key=value` arguments. Throws UserError. */
export function splitFlags(texts: readonly string[]): Record<string, string> {
  const flags: Record<string, string> = {}
  for (const text of texts) {
    const at = text.indexOf('=')
    if (at < 1) throw new UserError(`--set must be key=value, not '${shownName(text)}'`, 2)
    const name = text.slice(0, at)
    flags[name] = plainValue(name, text.slice(at + 1))
  }
  return flags
}

/** The file, next to a node's configuration, that lists the addresses it is partitioned from. */
export const cutsFileOf = (settingsFile: string): string =>
  settingsFile.replace(/\.properties$/, '').concat('.cuts')
