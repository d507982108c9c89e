/** Ends the processes of `odradek dev` on a signal, and when this process exits. */
import { printStatus } from '../output.ts'
import { endsOnHangup } from '../server/hangup.ts'
import type { DevCluster } from './dev-cluster.ts'
import type { DevCommand } from './dev-command.ts'

const PARENT_POLL_MS = 500
/** npm forwards a Ctrl-C that this process has also received from the terminal. */
const COPY_MS = 200

export class DevShutdown {
  cluster: DevCluster | undefined
  command: DevCommand | undefined
  /** The first signal that was received. */
  signal: NodeJS.Signals | undefined
  #signalledAtMs = 0

  constructor() {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT'] as const) {
      process.on(signal, () => {
        if (this.signal === undefined) this.#stop(signal)
        else if (performance.now() - this.#signalledAtMs > COPY_MS) this.kill()
      })
    }
    const isAttached = endsOnHangup()
    process.on('SIGHUP', () => isAttached && this.#stop('SIGHUP'))
    // A terminal or a pipe that has been closed must not interrupt the shutdown.
    process.stderr.on('error', () => {})
    whenOrphanedByNpm(() => this.#stop('SIGTERM'))
    process.on('exit', () => this.kill())
  }

  kill(): void {
    this.command?.stop('SIGKILL')
    for (const node of this.cluster?.nodes ?? []) node.kill()
  }

  /** The nodes outlive a command, which may need them for its own shutdown. */
  #stop(signal: NodeJS.Signals): void {
    if (this.signal !== undefined) return
    this.signal = signal
    this.#signalledAtMs = performance.now()
    printStatus('stopping; press Ctrl-C again to kill the nodes')
    if (this.command === undefined) void this.cluster?.stop()
    else this.command.stop(signal)
  }
}

/**
 * Calls `stop` when the parent process exits. npm sends signals to the shell between it and this
 * process, and the shell does not forward them.
 */
function whenOrphanedByNpm(stop: () => void): void {
  if (process.env['npm_lifecycle_event'] === undefined) return
  const parent = process.ppid
  const timer = setInterval(() => {
    if (process.ppid === parent) return
    clearInterval(timer)
    stop()
  }, PARENT_POLL_MS)
  timer.unref()
}
