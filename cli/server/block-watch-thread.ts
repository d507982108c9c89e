/**
 * The thread of the block watch, which samples the state of the main thread in /proc.
 *
 * The function runs from its source text, so this module must declare and import no other value.
 */
import type { ChildProcess, StdioOptions } from 'node:child_process'
import type { InheritedSockets } from './block-watch-child.ts'

export interface ThreadData {
  readonly peerPort: number
  readonly clientPorts: readonly number[]
  readonly backlog: number
  readonly intervalMs: number
  /** Holds the length of a stall that counts as a hang. The main thread updates it. */
  readonly limitMs: Int32Array
  /** The source text of `shutDownSockets`. */
  readonly childSource: string
}

export function watchMainThread(): void {
  const { spawn } = process.getBuiltinModule('node:child_process')
  const { readdirSync, readFileSync, readlinkSync } = process.getBuiltinModule('node:fs')
  const { parentPort, workerData } = process.getBuiltinModule('node:worker_threads')
  const { peerPort, clientPorts, backlog, intervalMs, limitMs, childSource }: ThreadData =
    workerData
  const LISTEN = '0A'
  const ESTABLISHED = '01'
  const DESCRIPTORS_PER_CHILD = 10_000

  function attempt<T>(run: () => T): T | undefined {
    try {
      return run()
    } catch {
      return undefined
    }
  }

  const read = (path: string) => attempt(() => readFileSync(`/proc/self/${path}`, 'latin1')) ?? ''

  function ownSockets(): { fd: number; state: string; port: number; waiting: number }[] {
    const names = attempt(() => readdirSync('/proc/self/fd')) ?? []
    const linkOf = (name: string) => attempt(() => readlinkSync(`/proc/self/fd/${name}`))
    const fds = new Map(names.map((name) => [linkOf(name), Number(name)]))
    const second = (pair: string) => Number.parseInt(pair.split(':')[1]!, 16)
    return (read('net/tcp') + read('net/tcp6')).split('\n').flatMap((line) => {
      const [, local = '', , state = '', queues = '', , , , , inode] = line.trim().split(/\s+/)
      const fd = fds.get(`socket:[${inode}]`)
      return fd === undefined ? [] : { fd, state, port: second(local), waiting: second(queues) }
    })
  }

  function startChild(fds: readonly number[], listenerCount: number): ChildProcess {
    const sockets: InheritedSockets = { count: fds.length, listenerCount, backlog }
    const args = ['-e', `(${childSource})(${JSON.stringify(sockets)})`]
    const stdio: StdioOptions = ['pipe', 'ignore', 'ignore', ...fds]
    return spawn(process.execPath, args, { cwd: '/', env: {}, stdio }).on('error', () => {})
  }

  /** Returns the child processes, or undefined if no other node has given up yet. */
  function disconnect(): ChildProcess[] | undefined {
    const sockets = ownSockets()
    if (!sockets.some((one) => one.state === LISTEN && one.port === peerPort && one.waiting > 0)) {
      return undefined
    }
    const ofClients = sockets.filter(({ port }) => clientPorts.includes(port))
    const listeners = ofClients.filter(({ state }) => state === LISTEN)
    const connections = ofClients.filter(({ state }) => state === ESTABLISHED)
    const all = [...listeners, ...connections].map(({ fd }) => fd)
    const started: ChildProcess[] = []
    for (let at = 0; at < all.length; at += DESCRIPTORS_PER_CHILD) {
      const fds = all.slice(at, at + DESCRIPTORS_PER_CHILD)
      attempt(() => started.push(startChild(fds, at === 0 ? listeners.length : 0)))
    }
    parentPort!.postMessage(connections.length)
    return started
  }

  let lastSwitches = ''
  let stalledMs = 0
  let children: ChildProcess[] | undefined
  setInterval(() => {
    const status = read(`task/${process.pid}/status`)
    // A sleeping thread that has not been switched to since the last sample is in the same call.
    const switches = /^State:\s+[DS]/m.test(status) ? String(status.match(/ctxt_switches.*/g)) : ''
    stalledMs = switches !== '' && switches === lastSwitches ? stalledMs + intervalMs : 0
    lastSwitches = switches
    if (stalledMs >= Atomics.load(limitMs, 0)) children ??= disconnect()
    else {
      for (const child of children ?? []) child.stdin?.destroy()
      children = undefined
    }
  }, intervalMs)
}
