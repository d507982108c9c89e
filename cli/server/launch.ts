/**
 * Determines what a node is started with. A properties file is only part of that, so a command that
 * acts on a node also takes the flags of `start`, and asks systemd if a unit runs the file.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'
import type { Command } from 'commander'
import { messageOf, UserError } from '../../base/errors.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { printStatus } from '../output.ts'
import type { Sandbox } from './sandbox.ts'
import { isNodeFolder, type Launch, SETTINGS_FILE, settingsOfLaunch } from './settings-file.ts'

export interface LaunchOptions {
  readonly set?: readonly string[]
  readonly profile?: string
}

/** The parts of a systemd unit that determine its node's settings and limits. */
export interface Unit extends Sandbox {
  readonly name: string
  /** The arguments after `start`. */
  readonly words: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly environmentFiles: readonly string[]
  readonly directory: string
  readonly openFileLimit: string | undefined
}

const PROFILES = ['dev', 'test', 'prod'] as const
const PROPERTIES =
  'Id,ExecStart,Environment,EnvironmentFiles,WorkingDirectory,' +
  'LimitNOFILESoft,ProtectHome,PrivateTmp'
const SYSTEMCTL_MS = 10_000

export function withLaunchOptions(command: Command): Command {
  return command
    .option('--set <key=value...>', 'Settings that override those in the file')
    .option('--profile <name>', 'Profile that selects the default settings: dev, test or prod')
}

export function oneOf<T extends string>(known: readonly T[], text: string, flag: string): T {
  const found = known.find((one) => one === text)
  if (found === undefined) throw new UserError(`${flag} must be one of ${known.join(', ')}`, 2)
  return found
}

/**
 * Returns the properties file that `path` stands for. The paths in the settings of a node's folder
 * are relative to that folder, so this process enters it.
 */
export function enterNodeFolder(path: string): string {
  if (!isNodeFolder(path)) return path
  process.chdir(path)
  return resolve(SETTINGS_FILE)
}

/** The launch of a node by this process. */
export function launchOf(file: string, { set = [], profile = 'prod' }: LaunchOptions): Launch {
  const environment = process.env
  return { file, environment, flags: set, profile: oneOf(PROFILES, profile, '--profile') }
}

/**
 * Returns the settings that the node of a properties file runs with. If it belongs to a unit, this
 * process enters the unit's working directory, to which paths are relative. Throws UserError.
 */
export function settingsOfNode(file: string, options: LaunchOptions): Settings {
  const unit = unitOf(file)
  if (unit === undefined) return settingsOfLaunch(launchOf(enterNodeFolder(file), options))
  printStatus(`using the environment and the flags of ${unit.name}`)
  const launch = launchOfUnit(unit, resolve(file), options)
  try {
    process.chdir(unit.directory)
  } catch (error) {
    printStatus(`cannot enter ${unit.directory}; run this as root or as the user of the node`)
    if ((error as NodeJS.ErrnoException).code === undefined) throw error
  }
  return settingsOfLaunch(launch)
}

/** `options` take precedence over the unit's own flags. */
export function launchOfUnit(unit: Unit, file: string, options: LaunchOptions = {}): Launch {
  const set: string[] = []
  let profile = 'prod'
  let flag = ''
  for (const word of unit.words.flatMap((one) => /^(--[^=]+)=(.*)/.exec(one)?.slice(1) ?? one)) {
    if (word.startsWith('--')) flag = word
    else if (flag === '--set') set.push(word)
    else {
      if (flag === '--profile') profile = word
      flag = ''
    }
  }
  const flags = { set: [...set, ...(options.set ?? [])], profile: options.profile ?? profile }
  // As in systemd, the files override `Environment=`.
  const environment = Object.assign({}, unit.environment, ...unit.environmentFiles.map(variablesIn))
  return { ...launchOf(file, flags), environment }
}

/** Finds the unit that starts a node with this file. Its name must begin with `odradek`. */
export function unitOf(file: string): Unit | undefined {
  if (!existsSync('/run/systemd/system')) return undefined
  // A pattern matches only the units that are loaded, which a disabled unit may not be.
  const words = ['show', '--all', '-p', PROPERTIES, 'odradek.service', 'odradek*.service']
  const { stdout } = spawnSync('systemctl', words, { encoding: 'utf8', timeout: SYSTEMCTL_MS })
  const real = (path: string) => (existsSync(path) ? realpathSync(path) : path)
  return parseUnits(stdout ?? '').find(({ words, directory }) =>
    words.some((word) => real(resolve(directory, word)) === real(resolve(file))),
  )
}

/** Parses the output of `systemctl show`, in which an empty line separates the units. */
export function parseUnits(text: string): Unit[] {
  return text.split('\n\n').map((block) => {
    const all = (name: string) =>
      [...block.matchAll(new RegExp(`^${name}=(.+)$`, 'gm'))].map(([, value]) => value!)
    const [, words] =
      /argv\[\]=.*? start (.*?) ; ignore_errors/.exec(all('ExecStart')[0] ?? '') ?? []
    const variables = all('Environment').flatMap((line) => line.match(/"(\\.|[^"])*"|\S+/g) ?? [])
    const [directory = ''] = all('WorkingDirectory')
    return {
      name: all('Id')[0] ?? '',
      words: words?.split(' ') ?? [],
      environment: Object.fromEntries(variables.map((word) => assignmentOf(unquoted(word)))),
      environmentFiles: all('EnvironmentFiles').map((line) => line.replace(/ \(.*\)$/, '')),
      directory: isAbsolute(directory) ? directory : '/',
      openFileLimit: all('LimitNOFILESoft')[0]?.replace('infinity', 'unlimited'),
      hidesHome: all('ProtectHome').some((value) => value !== 'no'),
      hidesTmp: all('PrivateTmp').some((value) => value !== 'no'),
    }
  })
}

function variablesIn(path: string): Record<string, string> {
  try {
    return parseVariables(readFileSync(path, 'utf8'))
  } catch (error) {
    if (existsSync(path)) printStatus(`ignoring the settings in ${path}: ${messageOf(error)}`)
    return {}
  }
}

/** Parses a file for `EnvironmentFile=`. */
export function parseVariables(text: string): Record<string, string> {
  const lines = text.replaceAll('\\\n', '').match(/^[ \t]*\w+[ \t]*=.*/gm) ?? []
  return Object.fromEntries(
    lines.map(assignmentOf).map(([name, value]) => [name.trim(), unquoted(value.trim())]),
  )
}

function assignmentOf(text: string): [name: string, value: string] {
  const at = text.indexOf('=')
  return [text.slice(0, at), text.slice(at + 1)]
}

function unquoted(text: string): string {
  if (/^'.*'$/.test(text)) return text.slice(1, -1)
  if (/^".*"$/.test(text)) return text.slice(1, -1).replace(/\\(["\\`$])/g, '$1')
  return text.replace(/\\(.)/g, '$1')
}
