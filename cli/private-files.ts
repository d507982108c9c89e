/** Writes files that hold keys and passwords. Failures are UserErrors that name the path. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { UserError } from '../base/errors.ts'
import { EXIT } from './client/session.ts'

/**
 * Replaces the file atomically, because a running node may reload it at any time. Missing
 * directories are created for their owner only.
 */
export function replaceFile(file: string, text: string, mode = 0o600): void {
  const temporary = `${file}.tmp`
  onFile(file, () => {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
    rmSync(temporary, { force: true })
    writeFileSync(temporary, text, { mode, flag: 'wx' })
    renameSync(temporary, file)
  })
}

export function onFile<T>(path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UserError(`cannot use ${path} (${code})`, EXIT.failure, { cause: error })
  }
}
