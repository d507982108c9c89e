/**
 * A lock file that names the process which holds it.
 *
 * Promised on one machine (and one set of process ids): two living processes never hold the same
 * path, however many start at once, and a lock whose process is gone can be taken. Not promised:
 * anything between machines that share a directory.
 *
 * The file is made whole under a name of its own and then linked to the path, so half a lock is
 * never seen. To remove a dead process's lock a starter first takes a second lock, named after that
 * very one (its nonce), looks again, and removes it only if it is still the same: so it can't
 * remove the lock of a quicker starter.
 *
 * A full disk has no block for the file's content. The lock is then a symbolic link whose target
 * names the holder, because file systems store a short target in the inode itself.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  linkSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { constants } from 'node:os'
import type { DiskLock } from '../disk.ts'

const DAMAGED = 'damaged'
/** For the start of a process, where a program has to be asked. */
const ASKED_MS = 5000

interface Holder {
  readonly pid: number
  /** Tells a process from a later one with the same id; empty where the system doesn't say. */
  readonly started: string
  readonly nonce: string
}

/** Undefined when another living process, or this one, holds it. Throws what node:fs throws. */
export function lockFile(path: string): DiskLock | undefined {
  const nonce = randomBytes(8).toString('hex')
  const own = `${path}.${nonce}.new`
  const holder: Holder = { pid: process.pid, started: startOf(process.pid), nonce }
  let create = () => linkSync(own, path)
  try {
    try {
      writeFileSync(own, JSON.stringify(holder), { flag: 'wx' })
    } catch (error) {
      if (!isDiskFull(error) || process.platform === 'win32') throw error
      create = () => symlinkSync(targetOf(holder), path)
    }
    if (!link(create) && !(removeDead(path) && link(create))) return undefined
  } finally {
    rmSync(own, { force: true })
  }
  return { release: () => removeIfHeldBy(path, nonce) }
}

/** True when the path is free now; another process may be quicker to take it. */
function removeDead(path: string): boolean {
  const holder = read(path)
  if (holder === undefined) return true
  if (holder !== DAMAGED && isAlive(holder)) return false
  const nonce = holder === DAMAGED ? DAMAGED : holder.nonce
  const guard = lockFile(`${path}.${nonce}`)
  if (guard === undefined) return false
  try {
    removeIfHeldBy(path, nonce)
    return true
  } finally {
    guard.release()
  }
}

function removeIfHeldBy(path: string, nonce: string): void {
  const holder = read(path)
  if (holder === undefined) return
  if ((holder === DAMAGED ? DAMAGED : holder.nonce) === nonce) unlinkSync(path)
}

/** The process that is sure to hold the path: a signal to it meets nobody else. */
export function holderOf(path: string): number | undefined {
  const holder = read(path)
  if (holder === undefined || holder === DAMAGED || holder.started === '') return undefined
  return isAlive(holder) ? holder.pid : undefined
}

/** Omits the boot ID, because ext4 stores at most 59 bytes in the inode. */
function targetOf({ pid, started, nonce }: Holder): string {
  return `${pid},${nonce},${started.slice(started.indexOf('/') + 1)}`
}

function readTarget(path: string): Holder | typeof DAMAGED | undefined {
  try {
    const match = /^(\d+),(\w+),(.*)$/.exec(readlinkSync(path))
    if (match === null) return DAMAGED
    const started = match[3] === '' ? '' : `/${match[3]}`
    return { pid: Number(match[1]), nonce: match[2]!, started }
  } catch (error) {
    // EINVAL: another process has just created a regular lock file.
    if (hasCode(error, 'ENOENT') || hasCode(error, 'EINVAL')) return undefined
    throw error
  }
}

function isDiskFull(error: unknown): boolean {
  if (hasCode(error, 'ENOSPC') || hasCode(error, 'EDQUOT')) return true
  return error instanceof Error && 'errno' in error && error.errno === -constants.errno.EDQUOT
}

function link(create: () => void): boolean {
  try {
    create()
    return true
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false
    throw error
  }
}

/** Undefined: no such file. A file that a power loss cut is damaged, and belongs to none. */
function read(path: string): Holder | typeof DAMAGED | undefined {
  try {
    const { pid, started, nonce } = JSON.parse(readFileSync(path, 'utf8')) as Partial<Holder>
    const isWhole =
      Number.isInteger(pid) && typeof started === 'string' && /^\w+$/.test(nonce ?? '')
    return isWhole ? ({ pid, started, nonce } as Holder) : DAMAGED
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return readTarget(path)
    if (error instanceof SyntaxError) return DAMAGED
    throw error
  }
}

function isAlive(holder: Holder): boolean {
  try {
    process.kill(holder.pid, 0)
  } catch (error) {
    if (hasCode(error, 'ESRCH')) return false // EPERM: it lives and is not ours
  }
  if (holder.started === '') return isPerhapsOurs(holder.pid)
  if (isSameStart(holder.started, startOf(holder.pid))) return true
  if (process.platform === 'linux') return false
  // Release 0.1.0 wrote it by the clock on the wall.
  return isSameStart(holder.started, startBySystem(holder.pid, process.platform, 'local'))
}

/** Of a lock that does not say when its process started: a stranger's program does not hold it. */
function isPerhapsOurs(pid: number): boolean {
  const command = commandOf(pid)
  return command === '' || command.includes('odradek')
}

/** '': not known. */
function commandOf(pid: number): string {
  if (process.platform === 'win32') {
    return askPowershell(`(Get-CimInstance Win32_Process -Filter "ProcessId=${pid}").CommandLine`)
  }
  if (process.platform !== 'linux') return ask('ps', ['-o', 'command=', '-p', String(pid)])
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'latin1')
  } catch {
    return ''
  }
}

/**
 * `BOOT/START`, the first empty where a process may not see it (a hardened unit of systemd): then
 * the start alone tells, which counts from the machine's own in hundredths of a second.
 */
export function isSameStart(one: string, other: string): boolean {
  const [boot, start] = one.split('/')
  const [otherBoot, otherStart] = other.split('/')
  const isSameBoot = boot === otherBoot || boot === '' || otherBoot === ''
  return isSameBoot && start === otherStart
}

/** Tells a process from a later one with its id; '': not known. */
function startOf(pid: number): string {
  return process.platform === 'linux' ? startByProc(pid) : startBySystem(pid, process.platform)
}

/** Where there is no /proc. The same in each time zone and language: a laptop travels. */
export function startBySystem(
  pid: number,
  platform: NodeJS.Platform,
  zone: 'UTC' | 'local' = 'UTC',
): string {
  const isLocal = zone === 'local'
  const ticks = isLocal ? 'Ticks' : 'ToFileTimeUtc()'
  const text =
    platform === 'win32'
      ? askPowershell(`(Get-Process -Id ${pid}).StartTime.${ticks}`)
      : ask('ps', ['-o', 'lstart=', '-p', String(pid)], isLocal ? {} : { LC_ALL: 'C', TZ: 'UTC' })
  return text === '' ? '' : `/${text.replaceAll('/', '-')}`
}

function askPowershell(command: string): string {
  return ask('powershell', ['-NoProfile', '-Command', command])
}

function ask(program: string, args: readonly string[], environment = {}): string {
  const env = { ...process.env, ...environment }
  const options = { encoding: 'utf8', timeout: ASKED_MS, windowsHide: true, env } as const
  return spawnSync(program, args, options).stdout?.trim() ?? ''
}

function startByProc(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The second field, the program's name, may hold anything but its last ')'.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // Dead, and its parent (often one that never looks, in a container) has not taken note.
    if (fields[0] === 'Z' || fields[0] === 'X') return ''
    return `${bootId()}/${fields[19]}`
  } catch {
    return ''
  }
}

function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  } catch {
    return ''
  }
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code
}
