/** Tells a command that a person has typed from one that a script runs on the same terminal. */
import { spawnSync } from 'node:child_process'

function psField(name: string, pid: number | string): string {
  const { stdout } = spawnSync('ps', ['-o', `${name}=`, '-p', `${pid}`], { encoding: 'utf8' })
  return stdout?.trim() ?? ''
}

/**
 * An interactive shell gives each command a process group, whereas a script's commands share that
 * of the script. Returns false where `ps` cannot tell, as on Windows.
 */
export function wasTyped(): boolean {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return false
  const leader = psField('pgid', process.pid)
  const isOwnJob = leader === `${process.pid}` || /^npm exec odradek/.test(psField('args', leader))
  return isOwnJob && psField('comm', psField('ppid', leader)).endsWith('sh')
}
