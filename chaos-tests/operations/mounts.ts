/** Small tmpfs mounts for tests. They need root on Linux, and permission to mount. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Tries a mount. Returns the reason if it fails, or undefined if it works. */
export function canMount(): string | undefined {
  if (process.platform !== 'linux') return 'mounting requires Linux'
  if (process.getuid?.() !== 0) return 'mounting requires root'
  const probe = mkdtempSync(join(tmpdir(), 'odradek-mount-'))
  try {
    mountTmpfs(probe, '1m')
    unmount(probe)
    return undefined
  } catch (error) {
    return `cannot mount on this machine: ${(error as Error).message.split('\n')[0]}`
  } finally {
    rmSync(probe, { recursive: true, force: true })
  }
}

/** `size` uses the tmpfs syntax, such as '16m'. */
export function mountTmpfs(path: string, size: string): void {
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'odradek-test', path], {
    stdio: 'pipe',
  })
}

export function unmount(path: string): void {
  execFileSync('umount', [path], { stdio: 'pipe' })
}

export function resizeTmpfs(path: string, size: string): void {
  execFileSync('mount', ['-o', `remount,size=${size}`, path], { stdio: 'pipe' })
}
