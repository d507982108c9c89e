/**
 * Decides whether a client may create state that nodes must keep in memory (decision 47). State is
 * replicated, so the fullest node decides.
 *
 * The last tenth of a node's budget is a reserve. A source may use it only while its recent state
 * is small compared with what is left, so the source that creates the most is rejected first.
 */
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import { RepeatedLine } from '../base/repeated-line.ts'
import { bytesText } from '../base/units.ts'
import type { RequestContext } from './api/request-context.ts'

export const BUDGET_SETTING = 'client.state.max.bytes'
export const RESERVE_SHARE = 0.1

/** `metadata` consists of ACLs, users, quotas, delegation tokens, settings and schemas. */
export type StateKind =
  | 'producers'
  | 'transactional-ids'
  | 'groups'
  | 'partitions'
  | 'segments'
  | 'metadata'
  | 'connections'
/** New members and offsets of existing groups are admitted separately from new groups. */
export type NewState = StateKind | 'members' | 'offsets'

export type Creator = Pick<RequestContext, 'principal' | 'clientId' | 'clientHost'>

/** Returns undefined if the state may be created, and otherwise an error message. */
export type AdmitState = (kind: NewState, creator: Creator, bytes: number) => string | undefined

export interface NodeUsage {
  readonly limitBytes: number
  readonly usedBytes: number
  /** The part of `usedBytes` that the node can forget within minutes. */
  readonly producerBytes: number
  /** If true, the node reports a full budget, whatever the estimates are. */
  readonly isHeapFull?: boolean
}

export interface StateSource {
  readonly kind: NewState
  readonly principal: string
  readonly clientHost: string
  /** A pattern such as `producer-*`, or undefined for all clients of the user on that host. */
  readonly clientId: string | undefined
}

export interface MainSource extends StateSource {
  readonly bytes: number
}

interface Account extends StateSource {
  /** What the source has created, and the part of it that came from the reserve. Both decay. */
  bytes: number
  reserveBytes: number
  askedMs: number
}

interface Report extends NodeUsage {
  readonly atMs: number
  admittedBytes: number
}

const HALF_LIFE_MS = 3_600_000
const TRANSIENT_HALF_LIFE_MS = 60_000
/** The shares of the remaining reserve that one client, and all clients of a host, may create. */
const CLIENT_SHARE = 1 / 16
const HOST_SHARE = 1 / 2
/** Counts as free beyond the budget, so that services can restart and operators can intervene. */
const OVERDRAFT_BYTES = 4 * 1024 * 1024
const REPORT_LIFETIME_MS = 5000
const ACCOUNTS_MAX = 2000
const CLIENT_ID_LENGTH_MAX = 100

/** Replaces counters and random IDs, with which one application would appear as many sources. */
function patternOf(clientId: string | null): string {
  const words = (clientId ?? '').slice(0, CLIENT_ID_LENGTH_MAX).split(/([^a-z\d]+)/i)
  const pattern = words.map((word) => (/\d/.test(word) ? '*' : word)).join('')
  // The copy does not retain a long ID, as a slice would.
  return Buffer.from(pattern.replace(/\*.*\*/s, '*')).toString()
}

/** This state disappears on its own within minutes. */
const isTransient = (kind: NewState) => kind === 'producers' || kind === 'members'
const isOfGroup = (kind: NewState) => kind === 'members' || kind === 'offsets'
/** An existing service needs these, so their source is slowed but never stopped. */
const isNeededToRestart = (kind: NewState) => kind === 'producers' || isOfGroup(kind)

const decayOf = ({ kind, askedMs }: Account, nowMs: number) =>
  2 ** ((askedMs - nowMs) / (isTransient(kind) ? TRANSIENT_HALF_LIFE_MS : HALF_LIFE_MS))

/** Returns what is left of the reserve, or infinity if the new state does not need the reserve. */
function reserveLeft(report: Report, kind: NewState, bytes: number): number {
  const reserveBytes = report.limitBytes * RESERVE_SHARE
  const freeBytes = report.limitBytes - report.usedBytes - report.admittedBytes
  if (freeBytes - bytes >= reserveBytes) return Number.POSITIVE_INFINITY
  if (isNeededToRestart(kind)) return Math.max(freeBytes, OVERDRAFT_BYTES)
  const leftBytes = Math.min(reserveBytes, freeBytes + report.producerBytes)
  return kind === 'metadata' ? leftBytes + OVERDRAFT_BYTES : leftBytes
}

export class StateBudget {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #reports = new Map<number, Report>()
  /** Least recently used first. */
  readonly #accounts = new Map<string, Account>()
  readonly #line = new RepeatedLine()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Notes the usage of this node or of another. A report applies for a few seconds. */
  report(nodeId: number, usage: NodeUsage): void {
    this.#reports.set(nodeId, { ...usage, atMs: this.#clock.monotonicMs(), admittedBytes: 0 })
  }

  /** Implements `AdmitState`. A dry run gets the same result, and is not charged. */
  admit(kind: NewState, creator: Creator, bytes: number, isDryRun = false): string | undefined {
    const nowMs = this.#clock.monotonicMs()
    const { principal, clientHost } = creator
    const client = this.#accountOf({
      kind,
      principal,
      clientHost,
      clientId: patternOf(creator.clientId),
    })
    const host = this.#accountOf({ kind, principal, clientHost, clientId: undefined })
    // A member retries until it is admitted, so its own size must not keep it out.
    const askedBytes = kind === 'members' ? 0 : bytes
    const clientBytes = client.bytes * decayOf(client, nowMs) + askedBytes
    const hostBytes = host.reserveBytes * decayOf(host, nowMs) + askedBytes
    let needsReserve = false
    for (const [nodeId, report] of this.#reports) {
      if (nowMs - report.atMs > REPORT_LIFETIME_MS) continue
      const leftBytes = reserveLeft(report, kind, bytes)
      needsReserve ||= Number.isFinite(leftBytes)
      const isClientOver = clientBytes > leftBytes * CLIENT_SHARE
      if (!isClientOver && hostBytes <= leftBytes * HOST_SHARE) continue
      // If the account decayed while it is rejected, lasting state would use up the reserve.
      const rejected = isClientOver ? client : host
      if (!isNeededToRestart(kind)) rejected.askedMs = nowMs
      return this.#reject(client, nodeId, report)
    }
    if (isDryRun) return undefined
    for (const report of this.#reports.values()) report.admittedBytes += bytes
    for (const account of [client, host]) {
      const decay = decayOf(account, nowMs)
      account.bytes = account.bytes * decay + bytes
      account.reserveBytes = account.reserveBytes * decay + (needsReserve ? bytes : 0)
      account.askedMs = nowMs
    }
    return undefined
  }

  /** Returns the source that has recently created the most state of a kind through this node. */
  mainSource(kind: StateKind): MainSource | undefined {
    const nowMs = this.#clock.monotonicMs()
    let main: Account | undefined
    let mainBytes = 0
    for (const account of this.#accounts.values()) {
      if ((isOfGroup(account.kind) ? 'groups' : account.kind) !== kind) continue
      // A host is named only if none of its clients explains half of its state.
      const bytes =
        (account.bytes * decayOf(account, nowMs)) / (account.clientId === undefined ? 2 : 1)
      if (bytes <= mainBytes) continue
      main = account
      mainBytes = bytes
    }
    return main && { ...main, bytes: mainBytes }
  }

  #accountOf(source: StateSource): Account {
    const key = JSON.stringify([source.kind, source.principal, source.clientHost, source.clientId])
    const askedMs = this.#clock.monotonicMs()
    const account = this.#accounts.get(key) ?? { ...source, bytes: 0, reserveBytes: 0, askedMs }
    this.#accounts.delete(key)
    this.#accounts.set(key, account)
    if (this.#accounts.size > ACCOUNTS_MAX)
      this.#accounts.delete(this.#accounts.keys().next().value!)
    return account
  }

  #reject(
    { kind, principal, clientHost, clientId }: StateSource,
    nodeId: number,
    report: Report,
  ): string {
    const { limitBytes } = report
    const usedBytes = Math.round(report.usedBytes + report.admittedBytes)
    this.#line.write(this.#clock, (leftOut) => {
      this.#logger.warn('Rejecting new state because a node is near client.state.max.bytes', {
        event: 'client_state.rejected',
        kind,
        principal,
        clientHost,
        clientId,
        fullNode: nodeId,
        usedBytes,
        limitBytes,
        leftOut,
      })
    })
    const cause = report.isHeapFull
      ? 'its heap is nearly full'
      : `${bytesText(usedBytes)} of ${BUDGET_SETTING} (${bytesText(limitBytes)}) are in use`
    return (
      `Node ${nodeId} has no memory for more ${kind} of this client: ${cause}. ` +
      'Run `odradek doctor` to see what takes that memory.'
    )
  }
}
