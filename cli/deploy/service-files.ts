/** The files, directories and user of a node that runs as a systemd service. */
import { execFileSync, spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { Settings } from '../../kafka/config/settings.ts'
import { printStatus } from '../output.ts'
import { parseVariables } from '../server/launch.ts'
import { readSettingsFile } from '../server/settings-file.ts'
import { copyPackage, PACKAGE_ROOT } from './package-copy.ts'

export const SETTINGS_FILE = '/etc/odradek/server.properties'
/** The unit copies the settings here whenever it starts the node. */
export const RUNNING_SETTINGS_FILE = '/run/odradek.properties'
export const STATE_DIRECTORY = '/var/lib/odradek'
const USER = 'odradek'
const HOME = '/opt/odradek'
const STAGED = `${HOME}.new`
const PREVIOUS = `${HOME}.previous`
const COMMAND = '/usr/local/bin/odradek'
/** Units in /etc belong to the administrator, and take precedence over this one. */
const UNIT = '/usr/local/lib/systemd/system/odradek.service'
const ADMINISTRATOR_UNIT = '/etc/systemd/system/odradek.service'

const template = (name: string) => readFileSync(join(PACKAGE_ROOT, 'deploy/systemd', name), 'utf8')

/** The variables that the secure variant adds to the unit. */
export function secureEnvironment(secrets: string): Record<string, string> {
  return {
    ...parseVariables(template('secure.conf').replaceAll(/^Environment=/gm, '')),
    ...parseVariables(readSettingsFile(join(secrets, 'node.env'))),
  }
}

/** Returns the contents of the secure variant's files by path. Throws UserError. */
export function secureFiles(secrets: string, nodeId: number): [path: string, text: string][] {
  const secret = (name: string) => readSettingsFile(join(secrets, name))
  return [
    ['/etc/odradek/node.env', secret('node.env')],
    ['/etc/odradek/ca.pem', secret('ca.pem')],
    ['/etc/odradek/node.pem', secret(`node-${nodeId}.pem`)],
    [`${ADMINISTRATOR_UNIT}.d/secure.conf`, template('secure.conf')],
  ]
}

/** Copies the program next to the installed one, without affecting a running node. */
export function stageProgram(): void {
  rmSync(STAGED, { recursive: true, force: true })
  copyPackage(STAGED)
  execFileSync('chmod', ['-R', 'u=rwX,go=rX', STAGED])
  execFileSync('chmod', ['755', join(STAGED, 'cli/bin.cjs')])
}

export function addUser(): void {
  if (spawnSync('id', [USER]).status === 0) return
  const flags = ['--system', '--user-group', '--home-dir', STATE_DIRECTORY]
  execFileSync('useradd', [...flags, '--shell', '/usr/sbin/nologin', USER])
}

/** Writes a file that only root and the node can read, since settings may contain passwords. */
export function writePrivate(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.new`, text, { mode: 0o640 })
  execFileSync('chgrp', [USER, `${path}.new`])
  renameSync(`${path}.new`, path)
}

export function dataDirectoriesOf({ logDirectories, metadataDirectory }: Settings): string[] {
  const paths = [...logDirectories, metadataDirectory].map((one) => resolve(STATE_DIRECTORY, one))
  return [...new Set(paths)]
}

/**
 * Remembers the unit, the settings of the running node, and the files at `paths`. The returned
 * function restores them, and keeps the replaced settings next to the restored ones.
 */
export function backUp(paths: readonly string[]): () => void {
  const read = (path: string) => (existsSync(path) ? readFileSync(path, 'utf8') : undefined)
  const texts = new Map([UNIT, SETTINGS_FILE, ...paths].map((path) => [path, read(path)]))
  texts.set(SETTINGS_FILE, read(RUNNING_SETTINGS_FILE) ?? read(SETTINGS_FILE))
  return () => {
    renameSync(SETTINGS_FILE, `${SETTINGS_FILE}.rejected`)
    for (const [path, text] of texts) {
      if (text !== undefined) (path === UNIT ? writeFileSync : writePrivate)(path, text)
      // A unit that was installed by hand may just have been replaced by this one.
      else if (path !== UNIT) rmSync(path, { force: true })
    }
  }
}

/** Installs the unit, and creates the data directories that it may write to. */
export function writeUnit(settings: Settings): void {
  const outside = dataDirectoriesOf(settings).filter(
    (one) => !`${one}/`.startsWith(`${STATE_DIRECTORY}/`),
  )
  for (const path of outside) execFileSync('install', ['-d', '-m750', '-o', USER, '-g', USER, path])
  // The node starts without a directory whose disk has failed, so the unit must too.
  const writable = outside.map((path) => `ReadWritePaths="-${path}"\n`).join('')
  const original = template('odradek.service')
  mkdirSync(dirname(UNIT), { recursive: true })
  writeFileSync(
    UNIT,
    original
      .replace('ExecStart=/usr/bin/node', `ExecStart=${process.execPath}`)
      .replace(/^WorkingDirectory=/m, `${writable}$&`),
  )
  if (!existsSync(ADMINISTRATOR_UNIT)) return
  // A copy that was installed by hand and never edited would only hide later versions.
  const lines = readFileSync(ADMINISTRATOR_UNIT, 'utf8').match(/^[^#\n].*/gm) ?? []
  if (lines.every((line) => original.includes(line))) rmSync(ADMINISTRATOR_UNIT)
  else printStatus(`keeping your ${ADMINISTRATOR_UNIT}, which takes precedence over ${UNIT}`)
}

/** Undoes `activateProgram`. */
export function restoreProgram(): void {
  rmSync(HOME, { recursive: true, force: true })
  renameSync(PREVIOUS, HOME)
}

/**
 * Replaces the installed program with the staged one, and returns whether they differ. The node
 * must be stopped.
 */
export function activateProgram(): boolean {
  const bundleIn = (root: string) => readFileSync(join(root, 'dist/node/program.cjs'))
  const differs =
    existsSync(join(HOME, 'dist/node/program.cjs')) && !bundleIn(HOME).equals(bundleIn(STAGED))
  if (differs) {
    rmSync(PREVIOUS, { recursive: true, force: true })
    renameSync(HOME, PREVIOUS)
    printStatus(`the previous version is kept in ${PREVIOUS}`)
  }
  rmSync(HOME, { recursive: true, force: true })
  renameSync(STAGED, HOME)
  // A command that npm has installed globally stays npm's.
  if (!existsSync(COMMAND)) {
    rmSync(COMMAND, { force: true })
    symlinkSync(join(HOME, 'cli/bin.cjs'), COMMAND)
  }
  return differs
}
