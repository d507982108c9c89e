/**
 * Builds this node's graph of the cluster's links (decision 31). A report lists the failed links of
 * its sender and of each node that the sender hears. Reports travel on the pulses in both
 * directions, so they pass a link that only one side can open, and they need no controller.
 *
 * A report is sent when it changes. It is repeated only to a node with which one direction is down,
 * as proof that the sender is running.
 */

import { hostPort } from '../../base/address.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { LinkCause, RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import { LASTING_MS, LINK_REPORT_MS } from '../../base/timings.ts'
import type { LinkFailure, LinkGraph } from '../../kafka/metadata/fitness/connectivity.ts'
import { linkReport, ProtocolError } from '../../proto/codecs.ts'
import type { RemoteNode } from './hello.ts'
import type { PeerLink } from './link.ts'

export interface LinkReportsDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly links: ReadonlyMap<number, PeerLink>
}

interface Report {
  readonly nodeIds: readonly number[]
  readonly failures: readonly LinkFailure[]
}

interface Received extends Report {
  readonly incarnationId: string
  readonly sequence: number
}

/** Time in which a link works offsets this share of its downtime, so that brief failures add up. */
const RECOVERY_RATE = 0.2

const keyOf = ({ from, to }: LinkFailure) => `${from}>${to}`

export class LinkReports {
  readonly #deps: LinkReportsDeps
  /** The pulses that other nodes have opened, with their node IDs. */
  readonly #inbound = new Map<RpcStream, number>()
  readonly #received = new Map<number, Received>()
  readonly #downtimesMs = new Map<string, number>()
  #graph: LinkGraph
  #sent = { sequence: 0, text: '', bytes: Buffer.alloc(0) as Buffer }
  #timer: Timer | undefined
  #isUpdateDue = false
  #isClosed = false

  constructor(deps: LinkReportsDeps) {
    this.#deps = deps
    this.#graph = { running: [deps.nodeId], failures: [], lasting: [] }
  }

  get graph(): LinkGraph {
    return this.#graph
  }

  /** The links that this node cannot open, including those to nodes that may be down. */
  ownFailures(): LinkFailure[] {
    const { nodeId: from, links } = this.#deps
    return [...links.values()].flatMap(({ nodeId: to, failure: cause, address }) => {
      return cause === undefined ? [] : { from, to, cause, address: hostPort(address) }
    })
  }

  /** Whether the node has a connection open to this node, or is heard by a third one. */
  isRunning(nodeId: number): boolean {
    if (this.#hasInbound(nodeId)) return true
    return this.#heard().some(([id, report]) => id !== nodeId && report?.nodeIds.includes(nodeId))
  }

  /** If the link to a running node fails, returns a node through which it can be called. */
  detourTo(nodeId: number): number | undefined {
    const failing = this.#graph.lasting.flatMap(({ from, to }) => (to === nodeId ? from : []))
    if (!failing.includes(this.#deps.nodeId)) return undefined
    return this.#deps.links.values().find((link) => link.isUp && !failing.includes(link.nodeId))
      ?.nodeId
  }

  /** Accepts the pulse of another node. */
  accept(remote: RemoteNode, stream: RpcStream): RpcStreamHandler {
    this.#inbound.set(stream, remote.nodeId)
    stream.send(this.#sent.bytes)
    return {
      onMessage: (bytes) => this.onMessage(remote, bytes),
      onDrain() {},
      onClose: () => {
        this.#inbound.delete(stream)
        this.#deps.links.get(remote.nodeId)?.recheckRefusal()
        this.onChange()
      },
    }
  }

  onUp(link: PeerLink): void {
    const { nodeId, remote } = link
    if (this.#received.get(nodeId)?.incarnationId !== remote?.incarnationId)
      this.#received.delete(nodeId)
    link.report(this.#sent.bytes)
    this.onChange()
  }

  onMessage({ nodeId, incarnationId }: RemoteNode, bytes: Buffer): void {
    const link = this.#deps.links.get(nodeId)
    // A second process may be using the node ID.
    if (link?.isUp === true && link.remote?.incarnationId !== incarnationId) return
    const report = decoded(bytes)
    if (report === undefined) return
    link?.heard()
    const known = this.#received.get(nodeId)
    if (known?.incarnationId === incarnationId && report.sequence <= known.sequence) return
    this.#received.set(nodeId, { ...report, incarnationId })
    this.onChange()
  }

  /** Called when a link is added, goes up or goes down. */
  onChange(): void {
    if (this.#isUpdateDue || this.#isClosed || this.#deps.links.size === 0) return
    this.#isUpdateDue = true
    this.#timer ??= this.#deps.clock.after(LINK_REPORT_MS, () => this.#tick())
    this.#deps.clock.soon(() => {
      this.#isUpdateDue = false
      if (!this.#isClosed) this.#update()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Downtime is counted in ticks, so a pause of this process adds none. */
  #tick(): void {
    const { nodeId, clock, links } = this.#deps
    const down = new Set(this.#graph.failures.map(keyOf))
    for (const key of new Set([...down, ...this.#downtimesMs.keys()])) {
      const downtimeMs =
        (this.#downtimesMs.get(key) ?? 0) + LINK_REPORT_MS * (down.has(key) ? 1 : -RECOVERY_RATE)
      if (downtimeMs <= 0) this.#downtimesMs.delete(key)
      else this.#downtimesMs.set(key, Math.min(downtimeMs, LASTING_MS))
    }
    this.#update()
    for (const link of links.values()) {
      if (!link.isUp || down.has(`${link.nodeId}>${nodeId}`)) this.#send(link.nodeId)
    }
    const isQuiet =
      this.#downtimesMs.size + this.#graph.failures.length === 0 &&
      links.values().every(({ isUp }) => isUp)
    this.#timer = isQuiet ? undefined : clock.after(LINK_REPORT_MS, () => this.#tick())
  }

  #update(): void {
    const { nodeId, links } = this.#deps
    const heard = this.#heard()
    const rows = new Map([[nodeId, this.ownFailures()]])
    const add = (id: number, report: Report | undefined) => {
      if (!rows.has(id)) rows.set(id, report?.failures.filter(({ from }) => from === id) ?? [])
    }
    for (const [id, report] of heard) add(id, report)
    this.#publish({ nodeIds: [...rows.keys()], failures: [...rows.values()].flat() })
    for (const [, report] of heard) for (const id of report?.nodeIds ?? []) add(id, report)
    const failures = [...rows.values()].flat().filter(({ to }) => rows.has(to))
    const lasting = failures.filter((one) => this.#downtimesMs.get(keyOf(one)) === LASTING_MS)
    const before = this.#graph.running
    this.#graph = { running: [...rows.keys()], failures, lasting }
    // A new attempt finds a node that has returned, or proves the death of one that has vanished.
    for (const [id, link] of links) {
      if (rows.has(id) && !before.includes(id)) link.restartAttempt()
      else if (!rows.has(id) && before.includes(id)) link.recheckRefusal()
    }
  }

  /** The nodes that are in contact with this one, with their reports if any have arrived. */
  #heard(): (readonly [nodeId: number, report: Report | undefined])[] {
    return [...this.#deps.links.values()]
      .filter((link) => link.isUp || (link.isStillSending && this.#hasInbound(link.nodeId)))
      .map(({ nodeId }) => [nodeId, this.#received.get(nodeId)])
  }

  #hasInbound(nodeId: number): boolean {
    return [...this.#inbound.values()].includes(nodeId)
  }

  #publish(report: Report): void {
    const text = JSON.stringify(report)
    if (text === this.#sent.text) return
    const sequence = this.#sent.sequence + 1
    this.#sent = { sequence, text, bytes: linkReport.encode({ ...report, sequence }) }
    for (const link of this.#deps.links.values()) link.report(this.#sent.bytes)
    for (const stream of this.#inbound.keys()) stream.send(this.#sent.bytes)
  }

  #send(nodeId: number): void {
    this.#deps.links.get(nodeId)?.report(this.#sent.bytes)
    for (const [stream, id] of this.#inbound) if (id === nodeId) stream.send(this.#sent.bytes)
  }
}

function decoded(bytes: Buffer): Omit<Received, 'incarnationId'> | undefined {
  try {
    const { sequence, nodeIds, failures } = linkReport.decode(bytes)
    return {
      sequence,
      nodeIds,
      failures: failures.map((one) => ({ ...one, cause: one.cause as LinkCause })),
    }
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}
