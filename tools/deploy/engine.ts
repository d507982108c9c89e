/**
 * Provides a Docker engine for the checks. If none is running, it starts a temporary one, which
 * needs root, does not touch the firewall and is removed afterwards.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Skip } from './report.ts'
import { eventually, find, must, need, type RunOptions, run } from './tools.ts'

const START_MS = 60_000
const STOP_MS = 60_000
/** Unix socket paths have a length limit, which the usual temporary directory may exceed. */
const WORK = '/tmp/odradek-check-'

export class Engine {
  readonly #host: string | undefined
  readonly #own: { child: ChildProcess; directory: string } | undefined

  private constructor(host: string | undefined, own?: { child: ChildProcess; directory: string }) {
    this.#host = host
    this.#own = own
  }

  /** Throws Skip if no engine is running and none can be started. */
  static async open(): Promise<Engine> {
    need('docker')
    const { code } = await run('docker', ['info'], { limitMs: 20_000 })
    if (code === 0) return new Engine(undefined)
    const dockerd = find('dockerd')
    if (process.platform !== 'linux' || process.getuid?.() !== 0 || dockerd === undefined) {
      throw new Skip('no Docker engine is running, and starting one needs dockerd, Linux and root')
    }
    return Engine.#start(dockerd)
  }

  static async #start(dockerd: string): Promise<Engine> {
    const directory = mkdtempSync(WORK)
    const log = openSync(join(directory, 'log'), 'w')
    const host = `unix://${directory}/docker.sock`
    // In a cgroup of their own, all containers together would get only as much CPU time as one
    // process outside it.
    const shares = ['--exec-opt', 'native.cgroupdriver=cgroupfs', '--cgroup-parent', '/']
    const flags = ['--iptables=false', '--ip6tables=false', '--bridge=none', ...shares, '-H', host]
    const folders = ['--data-root', `${directory}/data`, '--exec-root', `${directory}/exec`]
    const child = spawn(dockerd, [...flags, ...folders, '-p', `${directory}/docker.pid`], {
      stdio: ['ignore', log, log],
    })
    const engine = new Engine(host, { child, directory })
    try {
      await eventually('dockerd responds', START_MS, async () => {
        if (child.exitCode !== null) {
          throw new Error(readFileSync(join(directory, 'log'), 'utf8').slice(-1500))
        }
        const { code } = await engine.try(['info'], { limitMs: 10_000 })
        return code === 0 ? true : undefined
      })
    } catch (error) {
      await engine.close()
      throw new Skip(`dockerd failed to start: ${(error as Error).message}`)
    }
    return engine
  }

  get isOwn(): boolean {
    return this.#own !== undefined
  }

  /**
   * The environment for programs that connect to the engine. It selects the classic builder, which
   * needs no plugin.
   */
  get environment(): NodeJS.ProcessEnv {
    const host = this.#host === undefined ? {} : { DOCKER_HOST: this.#host }
    return { ...host, DOCKER_BUILDKIT: '0', COMPOSE_DOCKER_CLI_BUILD: '0' }
  }

  /** Runs `docker` and returns its standard output. Throws if it fails. */
  docker(args: readonly string[], options: RunOptions = {}): Promise<string> {
    return must('docker', args, { ...options, env: { ...this.environment, ...options.env } })
  }

  try(args: readonly string[], options: RunOptions = {}) {
    return run('docker', args, { ...options, env: { ...this.environment, ...options.env } })
  }

  async close(): Promise<void> {
    if (this.#own === undefined) return
    const { child, directory } = this.#own
    if (child.exitCode === null) {
      child.kill('SIGTERM')
      await eventually('dockerd ends', STOP_MS, async () =>
        child.exitCode === null ? undefined : 1,
      )
    }
    const { stdout } = await run('findmnt', ['-rno', 'TARGET'])
    for (const target of stdout.split('\n').reverse()) {
      if (target.startsWith(`${directory}/`)) await run('umount', [target])
    }
    rmSync(directory, { recursive: true, force: true })
  }
}
