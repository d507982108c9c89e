/** The `docker` command, which is podman on a host of the lab. */
import { must, type RunOptions, run } from './tools.ts'

export const docker = (args: readonly string[], options: RunOptions = {}) =>
  must('docker', args, options)

export const tryDocker = (args: readonly string[], options: RunOptions = {}) =>
  run('docker', args, options)

export const hasEngine = async (): Promise<boolean> =>
  (await tryDocker(['info'], { limitMs: 20_000 })).code === 0
