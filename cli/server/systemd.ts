/**
 * Status notifications for a systemd unit of Type=notify. Whether a node can serve depends on the
 * cluster: the first of three nodes cannot serve until the second starts, and that wait is not a
 * startup failure. A node therefore reports readiness when it can serve, or after a timeout.
 */
import { spawn } from 'node:child_process'
import type { Clock, Timer } from '../../base/clock.ts'
import { printStatus } from '../output.ts'

/** A startup failure with a local cause will have occurred within this time. */
const READY_WITHIN_MS = 5000
/**
 * Node.js has no Unix datagram sockets, so systemd-notify sends the message. Before version 246,
 * systemd ignores a message whose sender has exited. The sender's parent therefore lives for
 * another second without reaping it, which keeps the sender in the process table.
 */
const SEND = 'systemd-notify "$@" & exec sleep 1'

/** The code at the beginning of the status, which the installers of all releases read. */
export const STARTING = 'Starting'

export class SystemdNotice {
  readonly #send: (...fields: string[]) => void
  readonly #timer: Timer

  constructor(clock: Clock, send: (...fields: string[]) => void = sendToSystemd) {
    this.#send = send
    this.#timer = clock.after(READY_WITHIN_MS, () => {
      send('READY=1', `STATUS=${STARTING}: loading logs or waiting for other nodes`)
    })
  }

  /** Reports that the node is serving clients. */
  ready(): void {
    this.#timer.cancel()
    this.#send('READY=1', 'STATUS=Serving clients')
  }

  /** Reports that the node is stopping, even if it never became ready. */
  stopping(): void {
    this.#timer.cancel()
    this.#send('STOPPING=1', 'STATUS=Stopping')
  }

  /** Cancels the pending readiness notification after a failed start. */
  cancel(): void {
    this.#timer.cancel()
  }
}

export function sendToSystemd(...fields: string[]): void {
  if (process.env['NOTIFY_SOCKET'] === undefined) return
  // Skip the one-second sleep when stopping: it would delay shutdown for an optional message.
  const script = fields.includes('STOPPING=1') ? 'exec systemd-notify "$@"' : SEND
  const child = spawn('sh', ['-c', script, 'sh', ...fields], { stdio: 'ignore' })
  child.on('error', (error) => printStatus(`odradek: systemd-notify: ${error.message}`))
  child.unref()
}
