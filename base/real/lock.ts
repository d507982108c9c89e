/**
 * A lock file that identifies the process that holds it. Node has no `flock`, and earlier releases
 * would not see a lock of another kind, such as a port.
 *
 * On one machine and in one PID namespace, two live processes never hold the same path, however
 * many start concurrently, and the lock of a dead process can be taken over. Nothing is guaranteed
 * between machines that share a directory.
 *
 * The file is written under a temporary name and then hard-linked to the path, so a partial lock is
 * never visible. To remove a stale lock, a process first takes a second lock named after the stale
 * lock's nonce, and then removes it only if it is unchanged. It therefore cannot remove the new
 * lock of a faster process.
 *
 * Taking the lock must not depend on free space. Without a block for the content, the lock is a
 * symbolic link whose target names the holder. If even that does not fit, the process leaves a
 * claim outside the disk (lock-claims.ts), and writes the lock as soon as there is space. Every
 * process looks for other holders of all kinds after it has created its own lock or claim, so at
 * most one of two concurrent processes succeeds.
 *
 * Without hard links, as on exFAT and SMB, the file is written in place. Another process could then
 * remove it as corrupt while it is still empty, so the holder also keeps a claim.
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
import { isError } from '../errors.ts'
import { addClaim, claimsOn } from './lock-claims.ts'
import { systemText } from './system-text.ts'

const CORRUPT = 'damaged'
/** How often the holder of a claim tries to write the lock. */
const RETRY_MS = 200
/** A process that sees the claim removes its own lock again within this many attempts. */
const CONTESTED_ATTEMPTS_MAX = 10
/** The timeout for external programs that report on a process. */
const COMMAND_TIMEOUT_MS = 5000

interface Holder {
  readonly pid: number
  /** The start time, which detects a reused PID. Empty if the system does not report it. */
  readonly started: string
  readonly nonce: string
}

/** The start time of this process, for which PowerShell takes almost half a second. */
let ownStart: string | undefined

/**
 * Returns undefined if a live process, including this one, holds the lock. Throws node:fs errors.
 */
export function lockFile(path: string): DiskLock | undefined {
  const nonce = randomBytes(8).toString('hex')
  const holder: Holder = { pid: process.pid, started: startOf(process.pid), nonce }
  let lock: DiskLock | undefined = { release: () => removeIfHeldBy(path, nonce) }
  try {
    if (!writeLock(path, holder)) return undefined
  } catch (error) {
    if (isDiskFull(error) || hasFailed(error, 'symlink')) lock = claimUntilWritten(path, holder)
    else if (hasFailed(error, 'link')) lock = claimAndWrite(path, holder)
    else throw error
  }
  let isAlone = false
  try {
    isAlone = liveHolders(path).every((one) => one.nonce === nonce)
  } finally {
    if (!isAlone) lock?.release()
  }
  return isAlone ? lock : undefined
}

/** Returns false if a live process has written the lock or is taking it over. */
function writeLock(path: string, holder: Holder): boolean {
  const own = `${path}.${holder.nonce}.new`
  try {
    writeFileSync(own, JSON.stringify(holder), { flag: 'wx' })
    return take(path, () => linkSync(own, path))
  } catch (error) {
    if (!isDiskFull(error) || process.platform === 'win32') throw error
    rmSync(own, { force: true })
    return take(path, () => symlinkSync(nameOf(holder), path))
  } finally {
    rmSync(own, { force: true })
  }
}

function take(path: string, create: () => void): boolean {
  return link(create) || (removeDead(path) && link(create))
}

/** Holds the lock on a file system without hard links. */
function claimAndWrite(path: string, holder: Holder): DiskLock | undefined {
  const claim = addClaim(path, nameOf(holder))
  const release = () => {
    claim.remove()
    removeIfHeldBy(path, holder.nonce)
  }
  const text = JSON.stringify(holder)
  let isWritten = false
  try {
    take(path, () => writeFileSync(path, text, { flag: 'wx' }))
    isWritten = JSON.stringify(read(path)) === text
  } finally {
    if (!isWritten) release()
  }
  return isWritten ? { release } : undefined
}

/**
 * Holds the lock by a claim until it can be written. If a process that has not seen the claim
 * writes the lock first, this process ends with an uncaught error.
 */
function claimUntilWritten(path: string, holder: Holder): DiskLock {
  const claim = addClaim(path, nameOf(holder))
  let contested = 0
  const timer = setInterval(() => {
    try {
      if (writeLock(path, holder)) return dropClaim()
    } catch (error) {
      if (!isError(error) || !('syscall' in error)) throw error
      return // The claim stays in effect.
    }
    if (++contested === CONTESTED_ATTEMPTS_MAX) throw new Error(`Another process has taken ${path}`)
  }, RETRY_MS).unref()
  const dropClaim = () => {
    clearInterval(timer)
    claim.remove()
  }
  return {
    release: () => {
      dropClaim()
      removeIfHeldBy(path, holder.nonce)
    },
  }
}

/** Returns the live processes that hold the lock or are about to take it, and drops dead claims. */
function liveHolders(path: string): Holder[] {
  const holders: Holder[] = []
  // Claims are read first, because a holder writes its lock before it removes its claim.
  for (const claim of claimsOn(path)) {
    const holder = parseName(claim.holder)
    if (holder !== CORRUPT && isAlive(holder)) holders.push(holder)
    else claim.remove()
  }
  const stored = read(path)
  if (stored !== undefined && stored !== CORRUPT && isAlive(stored)) holders.push(stored)
  return holders
}

/**
 * Removes a stale lock. Returns true if the path is free, though another process may take it first.
 */
function removeDead(path: string): boolean {
  const holder = read(path)
  if (holder === undefined) return true
  if (holder !== CORRUPT && isAlive(holder)) return false
  const nonce = holder === CORRUPT ? CORRUPT : holder.nonce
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
  if ((holder === CORRUPT ? CORRUPT : holder.nonce) === nonce) unlinkSync(path)
}

/** Returns the live holder. Its PID is safe to signal only if its identity is verified. */
export function holderOf(path: string): { pid: number; isVerified: boolean } | undefined {
  const [holder] = liveHolders(path)
  if (holder === undefined) return undefined
  return { pid: holder.pid, isVerified: holder.started !== '' && startOf(holder.pid) !== '' }
}

/** Omits the boot ID, because ext4 stores at most 59 bytes of a link's target in the inode. */
function nameOf({ pid, started, nonce }: Holder): string {
  return `${pid},${nonce},${started.slice(started.indexOf('/') + 1)}`
}

function parseName(name: string): Holder | typeof CORRUPT {
  const match = /^(\d+),(\w+),(.*)$/.exec(name)
  if (match === null) return CORRUPT
  return { pid: Number(match[1]), nonce: match[2]!, started: match[3] ? `/${match[3]}` : '' }
}

function readTarget(path: string): Holder | typeof CORRUPT | undefined {
  try {
    return parseName(readlinkSync(path))
  } catch (error) {
    // EINVAL: another process has just created a regular lock file.
    if (hasCode(error, 'ENOENT') || hasCode(error, 'EINVAL')) return undefined
    throw error
  }
}

function isDiskFull(error: unknown): boolean {
  if (hasCode(error, 'ENOSPC') || hasCode(error, 'EDQUOT')) return true
  return isError(error) && 'errno' in error && error.errno === -constants.errno.EDQUOT
}

function hasFailed(error: unknown, syscall: string): boolean {
  return isError(error) && 'syscall' in error && error.syscall === syscall
}

/** File systems report damaged data with several codes, such as EIO, EBADMSG and EUCLEAN. */
function isBadBlock(error: unknown): boolean {
  return hasFailed(error, 'read') && !hasCode(error, 'EISDIR')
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

/**
 * Returns undefined if there is no lock. A file that is torn, damaged or unreadable is CORRUPT and
 * has no holder.
 */
function read(path: string): Holder | typeof CORRUPT | undefined {
  try {
    const { pid, started, nonce } = JSON.parse(readFileSync(path, 'utf8')) as Partial<Holder>
    const isWhole =
      Number.isInteger(pid) && typeof started === 'string' && /^\w+$/.test(nonce ?? '')
    return isWhole ? ({ pid, started, nonce } as Holder) : CORRUPT
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return readTarget(path)
    if (error instanceof SyntaxError || isBadBlock(error)) return CORRUPT
    throw error
  }
}

/** A holder whose PID exists is alive, unless the start times prove that the PID was reused. */
function isAlive(holder: Holder): boolean {
  try {
    process.kill(holder.pid, 0)
  } catch (error) {
    if (hasCode(error, 'ESRCH')) return false // EPERM means alive, under another user
  }
  if (holder.started === '') return true
  const started = startOf(holder.pid)
  // Without /proc, '' means that `ps` or PowerShell is missing or has timed out.
  return isSameStart(holder.started, started) || (started === '' && process.platform !== 'linux')
}

/**
 * Compares two `BOOT/START` values. The boot ID is empty if the process cannot read it, as in a
 * hardened systemd unit. Then only the start time is compared, in hundredths of a second since
 * boot.
 */
export function isSameStart(one: string, other: string): boolean {
  const [boot, start] = one.split('/')
  const [otherBoot, otherStart] = other.split('/')
  const isSameBoot = boot === otherBoot || boot === '' || otherBoot === ''
  return isSameBoot && start === otherStart
}

/** Returns the start time of a process, which detects a reused PID, or '' if it is unknown. */
function startOf(pid: number): string {
  if (process.platform === 'linux') return startByProc(pid)
  if (pid !== process.pid) return startBySystem(pid, process.platform)
  ownStart ??= startBySystem(pid, process.platform)
  return ownStart
}

/** Gets the start time without /proc. The result is independent of the time zone and locale. */
export function startBySystem(pid: number, platform: NodeJS.Platform): string {
  const env = { ...process.env, LC_ALL: 'C', TZ: 'UTC' }
  const options = { encoding: 'utf8', timeout: COMMAND_TIMEOUT_MS, windowsHide: true, env } as const
  const script = `(Get-Process -Id ${pid}).StartTime.ToFileTimeUtc()`
  const { stdout } =
    platform === 'win32'
      ? spawnSync('powershell', ['-NoProfile', '-Command', script], options)
      : spawnSync('ps', ['-o', 'lstart=', '-p', String(pid)], options)
  const text = stdout?.trim() ?? ''
  return text === '' ? '' : `/${text.replaceAll('/', '-')}`
}

function startByProc(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // The second field is the program name, which may contain anything. It ends at the last ')'.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    // A zombie is dead but has not been reaped, which is common in containers.
    if (fields[0] === 'Z' || fields[0] === 'X') return ''
    const bootId = systemText('/proc/sys/kernel/random/boot_id')?.trim() ?? ''
    return `${bootId}/${fields[19]}`
  } catch {
    return ''
  }
}

function hasCode(error: unknown, code: string): boolean {
  return isError(error) && 'code' in error && error.code === code
}
