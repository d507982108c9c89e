/** Identifies the process that holds a port or directory, which is usually another local node. */
import { readdirSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { TakenPortError } from '../../base/address.ts'
import { LockedDirectoryError, UserError } from '../../base/errors.ts'
import { holderOf } from '../../base/real/lock.ts'
import { systemText } from '../../base/real/system-text.ts'

const LISTENING = '0A'

/** Adds the owner of the port or directory to an "in use" error, if the owner is a node. */
export function withOwner(error: unknown): unknown {
  if (!(error instanceof UserError)) return error
  let owner: string | undefined
  if (error instanceof TakenPortError) owner = nodeAt(error.port)
  if (error instanceof LockedDirectoryError) owner = ownerOfDirectory(error.path)
  if (owner === undefined) return error
  return new UserError(`${error.message}. ${owner}`, error.exitCode, { cause: error })
}

/** Describes the holder of a directory's lock. A node reports an unreadable lock when it starts. */
export function ownerOfDirectory(directory: string): string | undefined {
  const file = join(directory, '.lock')
  const pid = attempt(() => holderOf(file))?.pid
  if (pid === undefined) return undefined
  return nodeOf(pid) ?? `${file} names process ${pid}; if that is not a node, delete the file.`
}

/** Describes the node listening on a port. Returns undefined if this user can see none. */
export function nodeAt(port: number): string | undefined {
  return nodeOf(listenerOf(port))
}

function nodeOf(processId: number | string | undefined): string | undefined {
  if (processId === undefined) return undefined
  const words = (systemText(`/proc/${processId}/cmdline`) ?? '').split('\0')
  const at = words.indexOf('start')
  const isNode = at > 0 && words.slice(0, at).some((word) => /odradek|cli[/\\]main\.ts$/.test(word))
  if (!isNode || words[at + 1] === undefined) return undefined
  return `It is used by process ${processId}, the node configured by ${words[at + 1]}.`
}

function listenerOf(port: number): string | undefined {
  const sockets = new Set(
    ['tcp', 'tcp6'].flatMap((table) => {
      const lines = (systemText(`/proc/net/${table}`) ?? '').split('\n').slice(1)
      return lines.flatMap((line) => {
        const [, local = '', , state, , , , , , inode] = line.trim().split(/\s+/)
        const isIt = state === LISTENING && Number.parseInt(local.split(':')[1] ?? '', 16) === port
        return isIt ? [`socket:[${inode}]`] : []
      })
    }),
  )
  if (sockets.size === 0) return undefined
  const processIds = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return processIds.find((id) => hasOpen(id, sockets))
}

/** Whether a process has one of the files open. False if access is denied or it is exiting. */
function hasOpen(processId: string, files: ReadonlySet<string>): boolean {
  const directory = `/proc/${processId}/fd`
  const names = attempt(() => readdirSync(directory)) ?? []
  return names.some((name) => files.has(attempt(() => readlinkSync(`${directory}/${name}`)) ?? ''))
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
