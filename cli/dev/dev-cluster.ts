/**
 * The nodes of `odradek dev`, and the faults that their consoles may inject. A node's state is read
 * from the system each time, because `odradek chaos` and `kill` change it too.
 */

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { holderOf } from '../../base/real/lock.ts'
import { systemText } from '../../base/real/system-text.ts'
import { commandOf } from '../../base/shell-command.ts'
import type { FaultAction, Faults } from '../../http/api/diagnosis.ts'
import type { Fault, FaultOutcome } from '../../http/dev-faults.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { accessOf } from '../client/client-properties.ts'
import { printStatus } from '../output.ts'
import { cutsFileOf } from '../server/settings-file.ts'
import { DevNode, type DevPlan, type NodeEnd } from './dev-node.ts'
import { LossProbe, PROBE_TOPIC } from './loss-probe.ts'

type FaultState = Faults['nodes'][number]['state']

const ACTIONS: Readonly<Record<FaultState, readonly FaultAction[]>> = {
  running: ['kill', 'pause', 'isolate'],
  killed: ['restart'],
  paused: ['resume', 'kill'],
  isolated: ['reconnect', 'kill'],
}

/** Completes "Node 2 ...", and names the subcommand of `odradek chaos` that does the same. */
const EFFECTS: Readonly<Record<FaultAction, readonly [what: string, chaos?: string]>> = {
  kill: ['is killed with SIGKILL', 'kill'],
  pause: ['is paused with SIGSTOP', 'pause'],
  isolate: ['is partitioned from the other nodes', 'cut'],
  restart: ['is starting'],
  resume: ['is resumed'],
  reconnect: ['is reconnected to the other nodes'],
}

/** How long the probe writes after the last action, while a node is faulty and once none is. */
const PROBE_FAULTY_MS = 600_000
const PROBE_RECOVERED_MS = 20_000
/** A fault waits this long for the probe, which is less than a node waits for the response. */
const PROBE_START_MS = 3000
const PROBE_CLOSE_MS = 1500
const PROBE_REQUEST_MS = 3000

export class DevCluster {
  /** A restart replaces the node. */
  readonly nodes: DevNode[]
  isStopping = false
  readonly #root: string
  readonly #start: (plan: DevPlan) => DevNode
  /** The processes that were paused here, for systems without /proc. */
  readonly #pausedPids = new Set<number>()
  /** The latest probe. There is none until a console injects a fault. */
  #probe: LossProbe | undefined
  #lastActionMs = 0
  #onEnd: ((node: DevNode, end: NodeEnd) => void) | undefined

  constructor(root: string, plans: readonly DevPlan[], settings: readonly string[]) {
    this.#root = root
    this.#start = (plan) => {
      const node = new DevNode(root, plan, plans, settings)
      node.serveFaults((fault) => (fault === null ? this.#list() : this.#inject(fault, plan.id)))
      return node
    }
    this.nodes = plans.map(this.#start)
  }

  /** Reports each exit. Resolves once no node is left. */
  async ended(onEnd: (node: DevNode, end: NodeEnd) => void): Promise<void> {
    this.#onEnd = onEnd
    for (const node of this.nodes) void node.gone.then((end) => onEnd(node, end))
    for (;;) {
      const nodes = [...this.nodes]
      await Promise.all(nodes.map((node) => node.gone))
      if (nodes.some((node, at) => node !== this.nodes[at])) continue
      return this.#probe?.close(0)
    }
  }

  /** Stops the nodes gracefully, after the probe has deleted its topic. */
  async stop(): Promise<void> {
    this.isStopping = true
    await this.#probe?.close(PROBE_CLOSE_MS)
    for (const node of this.nodes) node.stop()
  }

  #list(): Faults {
    return {
      probe: this.#probe?.status ?? null,
      nodes: this.nodes.map((node) => {
        const state = this.#stateOf(node)
        const consoleUrl = `${node.url}/`
        return { id: node.plan.id, state, actions: this.#actionsIn(state), consoleUrl }
      }),
    }
  }

  #actionsIn(state: FaultState): FaultAction[] {
    if (this.nodes.length === 1) return []
    // Windows has no SIGSTOP.
    return ACTIONS[state].filter((action) => action !== 'pause' || process.platform !== 'win32')
  }

  async #inject(fault: Fault, senderId: number): Promise<FaultOutcome> {
    const { node: id, action, dryRun } = fault
    const [what, chaos] = EFFECTS[action]
    if (!dryRun && this.#rejectionOf(fault, senderId) === undefined) {
      this.#lastActionMs = realClock.monotonicMs()
      if (chaos !== undefined) await this.#startProbe()
    }
    // Another request may have changed the node in the meantime.
    const rejection = this.#rejectionOf(fault, senderId)
    if (rejection !== undefined) return { rejection }
    if (!dryRun) {
      const node = this.nodes.find(({ plan }) => plan.id === id)!
      this.#apply(node, action)
      printStatus(`node ${id} ${what}, as requested through node ${senderId}`)
      // Until the process has exited, the node counts as running and cannot be restarted.
      if (action === 'kill') await node.gone
    }
    const data = ['--data', this.#root]
    const command =
      chaos === undefined ? '' : commandOf(`odradek chaos ${chaos}`, [String(id)], data)
    return { summary: `Node ${id} ${what}.`, command }
  }

  #rejectionOf({ node: id, action }: Fault, senderId: number): string | undefined {
    const node = this.nodes.find(({ plan }) => plan.id === id)
    if (node === undefined) return `The cluster has no node ${id}`
    if (this.isStopping || this.#onEnd === undefined) return 'The cluster is starting or stopping'
    const state = this.#stateOf(node)
    if (!this.#actionsIn(state).includes(action)) {
      const reason = this.nodes.length === 1 ? 'it is the only node' : `it is ${state}`
      return `Cannot ${action} node ${id}, because ${reason}`
    }
    // This also ensures that some console is left to undo the faults.
    if (id === senderId && (action === 'kill' || action === 'pause')) {
      return `Node ${id} serves this request; ${action} it through another node`
    }
    return undefined
  }

  async #startProbe(): Promise<void> {
    const last = this.#probe
    if (last?.status.isRunning) return
    await last?.close(PROBE_CLOSE_MS)
    if (this.#probe !== last || this.isStopping) return
    const { network, login } = accessOf(this.nodes[0]!.plan.security?.clientFile)
    const bootstrap = this.nodes.map(({ plan }) => plan.kafka)
    const options = { bootstrap, login, clientId: PROBE_TOPIC, timeoutMs: PROBE_REQUEST_MS }
    const client = new Cluster({ network, clock: realClock }, options)
    this.#probe = new LossProbe(client, this.nodes.length, () => {
      const isFaulty = this.nodes.some((node) => this.#stateOf(node) !== 'running')
      const limitMs = isFaulty ? PROBE_FAULTY_MS : PROBE_RECOVERED_MS
      return realClock.monotonicMs() - this.#lastActionMs < limitMs
    })
    printStatus(`counting lost records in the temporary topic ${PROBE_TOPIC}`)
    await this.#probe.whenWriting(PROBE_START_MS)
  }

  #apply(node: DevNode, action: FaultAction): void {
    if (action === 'kill') this.#signal(node, 'SIGKILL')
    else if (action === 'pause') this.#signal(node, 'SIGSTOP')
    else if (action === 'resume') this.#signal(node, 'SIGCONT')
    else this.#setIsolated(node, action === 'isolate')
    if (action !== 'restart') return
    const next = this.#start(node.plan)
    this.nodes[this.nodes.indexOf(node)] = next
    void next.gone.then((end) => this.#onEnd?.(next, end))
  }

  #signal(node: DevNode, signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    const pid = pidOf(node)
    if (pid === undefined) return
    if (signal === 'SIGSTOP') this.#pausedPids.add(pid)
    else this.#pausedPids.delete(pid)
    try {
      process.kill(pid, signal)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }

  #stateOf(node: DevNode): FaultState {
    const pid = pidOf(node)
    if (pid === undefined) return 'killed'
    const status = systemText(`/proc/${pid}/status`)
    if (status ? /^State:\s+T/m.test(status) : this.#pausedPids.has(pid)) return 'paused'
    const cuts = cutsOf(node)
    const isCutOff = (other: DevNode) => other === node || cuts.includes(other.plan.cluster)
    return cuts.length > 0 && this.nodes.every(isCutOff) ? 'isolated' : 'running'
  }

  #setIsolated(node: DevNode, isIsolated: boolean): void {
    const others = this.nodes.filter((other) => other !== node)
    const address = node.plan.cluster
    writeCuts(node, isIsolated ? others.map(({ plan }) => plan.cluster) : [])
    for (const other of others) {
      const rest = cutsOf(other).filter((one) => one !== address)
      writeCuts(other, isIsolated ? [...rest, address] : rest)
    }
  }
}

/** A node that the user restarted by hand is not a child, but it holds the directory's lock. */
function pidOf(node: DevNode): number | undefined {
  if (node.isRunning) return node.pid
  const holder = holderOf(join(node.plan.directory, '.lock'))
  return holder?.isVerified ? holder.pid : undefined
}

const cutsOf = ({ file }: DevNode): string[] =>
  (systemText(cutsFileOf(file)) ?? '').split('\n').filter((line) => line !== '')

function writeCuts({ file }: DevNode, addresses: readonly string[]): void {
  if (addresses.length === 0) rmSync(cutsFileOf(file), { force: true })
  else writeFileSync(cutsFileOf(file), `${addresses.join('\n')}\n`)
}
