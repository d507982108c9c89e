/** The command that `odradek dev -- COMMAND` runs against its cluster. */
import { type ChildProcess, spawn } from 'node:child_process'
import { constants } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { printStatus } from '../output.ts'
import type { DevNode } from './dev-node.ts'

/** The exit codes of a POSIX shell. */
const EXIT = { notExecutable: 126, notFound: 127, signalBase: 128 }
/** Processes that outlive the command get this long to exit before they are killed. */
const LINGER_MS = 3000
const POLL_MS = 20

export const exitCodeAfter = (signal: NodeJS.Signals): number =>
  EXIT.signalBase + constants.signals[signal]

export class DevCommand {
  /** Resolves with the exit code, once the processes that the command has started are gone too. */
  readonly ended: Promise<number>
  readonly #child: ChildProcess
  #state: 'running' | 'stopping' | 'ended' = 'running'

  constructor(words: readonly string[], nodes: readonly DevNode[]) {
    const options = { stdio: 'inherit', env: { ...process.env, ...variablesOf(nodes) } } as const
    // In a process group of its own, a signal also reaches the children of npm or of a shell. On
    // Windows, npm is a batch file, which needs a shell.
    this.#child =
      process.platform === 'win32'
        ? spawn(words.map(quotedForWindows).join(' '), { ...options, shell: true })
        : spawn(words[0]!, words.slice(1), { ...options, detached: true })
    process.on('SIGWINCH', () => this.#signal('SIGWINCH'))
    this.ended = new Promise<number>((resolve) => {
      this.#child.once('exit', (code, signal) => resolve(code ?? exitCodeAfter(signal!)))
      this.#child.once('error', ({ code }: NodeJS.ErrnoException) => {
        const isMissing = code === 'ENOENT'
        printStatus(`odradek: cannot run ${words[0]}: ${isMissing ? 'command not found' : code}`)
        resolve(isMissing ? EXIT.notFound : EXIT.notExecutable)
      })
    }).finally(() => this.#endGroup())
  }

  stop(signal: NodeJS.Signals): void {
    if (this.#state === 'running') this.#state = 'stopping'
    this.#signal(signal)
  }

  async #endGroup(): Promise<void> {
    if (this.#state === 'running') this.stop('SIGTERM')
    for (let leftMs = LINGER_MS; leftMs > 0 && this.#signal(0); leftMs -= POLL_MS)
      await sleep(POLL_MS)
    this.#signal('SIGKILL')
    this.#state = 'ended'
  }

  /** Returns false if no process is left to signal. */
  #signal(signal: NodeJS.Signals | 0): boolean {
    const { pid } = this.#child
    if (pid === undefined || this.#state === 'ended') return false
    // A Windows console sends Ctrl-C to all of its processes, and any signal would kill.
    if (process.platform === 'win32') return signal === 'SIGKILL' && this.#child.kill(signal)
    try {
      return process.kill(-pid, signal)
    } catch (error) {
      if (['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code!)) return false
      throw error
    }
  }
}

const quotedForWindows = (word: string): string =>
  /^[\w./:=\\-]+$/.test(word) ? word : `"${word.replaceAll('"', '""')}"`

function variablesOf(nodes: readonly DevNode[]): NodeJS.ProcessEnv {
  const brokers = nodes.map(({ plan }) => plan.kafka).join(',')
  const external = nodes.flatMap(({ plan }) => plan.external?.advertised ?? []).join(',')
  return {
    KAFKA_BROKERS: brokers,
    KAFKA_BOOTSTRAP_SERVERS: brokers,
    ODRADEK_BOOTSTRAP: brokers,
    // An inherited file would hold the credentials of another cluster.
    ODRADEK_COMMAND_CONFIG: nodes[0]!.plan.security?.clientFile,
    ...(external !== '' && { KAFKA_EXTERNAL_BROKERS: external }),
    SCHEMA_REGISTRY_URL: registryUrlOf(nodes),
  }
}

/** The command inherits the variable only if `--set` has left the registry to the user. */
function registryUrlOf(nodes: readonly DevNode[]): string | undefined {
  const url = nodes.find((node) => node.registryUrl !== undefined)?.registryUrl
  if (url !== undefined) return url
  const port = nodes[0]!.plan.takenRegistryPort
  if (port === undefined) return process.env['SCHEMA_REGISTRY_URL']
  printStatus(`SCHEMA_REGISTRY_URL is not set, because port ${port} is in use; try another --port`)
  return undefined
}
