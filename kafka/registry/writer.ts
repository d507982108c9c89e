/**
 * The coordinator of the registry, which runs on the leader of its one partition. It is the only
 * writer, and passes the replicated records on to the copies of all nodes. Its leader epoch fences
 * an earlier writer, so no ID is given to two schemas.
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { Pauses } from '../../base/pauses.ts'
import type { Turn } from '../../base/turn.ts'
import { batchSizeAt, lastOffsetAt, RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import { NONE, UNKNOWN_SERVER_ERROR } from '../../base/wire/errors.ts'
import { INVALID_SCHEMA, RegistryError } from '../../libraries/schemas/rest-types.ts'
import type { Coordinator } from '../coordinator/coordinator.ts'
import { confirm, type Decision } from '../coordinator/decision.ts'
import { isWithoutGaps } from '../coordinator/load.ts'
import type { CoordinatorLog } from '../coordinator/log.ts'
import { CoordinatorProbe } from '../coordinator/probe.ts'
import { Shard } from '../coordinator/shard.ts'
import { type Command, decide, type Outcome } from './commands.ts'
import { REGISTRY_TOPIC, type RegistryRecord, registryRecords } from './records.ts'
import { RegistryState } from './state.ts'

export const WRITE_TIMEOUT_MS = 5000
/** How long a `watch` request is held if nothing changes. */
export const WATCH_MS = 5000
const READ_BYTES = 512 * 1024

/** A place in the log. Offsets are comparable only within one source: a topic and leader epoch. */
export interface Position {
  readonly source: string
  readonly offset: number
}

export type WriterRequest =
  | { readonly type: 'change'; readonly command: Command }
  | { readonly type: 'read'; readonly from: Position }
  | { readonly type: 'watch'; readonly from: Position }

export type WriterResponse =
  /** The node is not the active coordinator, and has changed nothing. */
  | { readonly type: 'unavailable' }
  /** The change may or may not take effect. */
  | { readonly type: 'uncertain' }
  | { readonly type: 'rejected'; readonly code: number; readonly message: string }
  | { readonly type: 'changed'; readonly outcome: Outcome }
  | { readonly type: 'woken' }
  | {
      readonly type: 'records'
      readonly batches: Buffer
      readonly next: Position
      /** Everything that was acknowledged before the request is below this offset. */
      readonly endOffset: number
      /** Compaction has removed records here, which may have included tombstones. */
      readonly hasGaps: boolean
    }

export interface WriterDeps {
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly maybe: (name: string) => boolean
  bytesMax(): number
  topicId(): string | undefined
}

/** Receives a state that the writer has loaded. It is valid only during the call. */
type OnLoaded = (state: RegistryState, position: Position) => void

const UNAVAILABLE = { type: 'unavailable' } as const

export class RegistryWriter implements Coordinator {
  readonly topic = REGISTRY_TOPIC
  readonly #deps: WriterDeps
  readonly #onLoaded: OnLoaded
  readonly #watchers = new Pauses()
  #shard: Shard<RegistryState, RegistryRecord> | undefined
  #active: { readonly log: CoordinatorLog; readonly source: string } | undefined

  constructor(deps: WriterDeps, onLoaded: OnLoaded) {
    this.#deps = deps
    this.#onLoaded = onLoaded
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    if (partition !== 0) return
    this.#shard ??= new Shard(0, {
      ...this.#deps,
      probe: new CoordinatorProbe(),
      codec: registryRecords,
      appendTimeoutMs: WRITE_TIMEOUT_MS,
      makeState: () => new RegistryState(),
      onActivated: (_partition, state, active) => {
        const source = `${this.#deps.topicId()} ${active.leaderEpoch}`
        this.#active = { log: active, source }
        // The state is now the replay of the whole log, and all of that is replicated.
        this.#onLoaded(state, { source, offset: active.logEndOffset })
      },
      onDeactivated: () => {
        this.#active = undefined
        this.#watchers.wakeAll()
      },
    })
    this.#shard.lead(log)
  }

  onResignation(partition: number): void {
    if (partition === 0) this.close()
  }

  phase(partition: number) {
    return (partition === 0 ? this.#shard?.phase : undefined) ?? 'unloaded'
  }

  close(): void {
    this.#shard?.resign()
  }

  async serve(request: WriterRequest): Promise<WriterResponse> {
    if (this.#active === undefined) return UNAVAILABLE
    if (request.type === 'read') return this.#read(request.from)
    if (request.type === 'watch') return this.#watch(request.from)
    if (this.#active.log.appendError() !== NONE) return UNAVAILABLE
    return this.#shard!.perform<WriterResponse>(
      (state) => this.#decide(state, request.command),
      (error) =>
        error === UNKNOWN_SERVER_ERROR
          ? { type: 'rejected', code: INVALID_SCHEMA, message: 'The schema is too large to store' }
          : { type: 'uncertain' },
    )
  }

  #decide(state: RegistryState, command: Command): Decision<WriterResponse, RegistryRecord> {
    const { clock, bytesMax } = this.#deps
    try {
      const limits = { nowMs: clock.nowMs(), bytesMax: bytesMax() }
      const { records, outcome } = decide(state, command, limits)
      return {
        records,
        response: { type: 'changed', outcome },
        isConfirmed: true,
        // A deletion can be larger than a batch, and each part of it leaves a valid state.
        isAtomic: command.type !== 'delete',
        replicated: () => this.#watchers.wakeAll(),
      }
    } catch (error) {
      if (!(error instanceof RegistryError)) throw error
      return confirm({ type: 'rejected', code: error.code, message: error.message })
    }
  }

  /** Starts at the beginning of the log if `from` belongs to another source. */
  async #read(from: Position): Promise<WriterResponse> {
    const active = this.#active!
    const { log, source } = active
    const endOffset = await this.#shard!.read(
      () => log.logEndOffset,
      () => undefined,
    )
    if (endOffset === undefined || this.#active !== active) return UNAVAILABLE
    const offset = from.source === source ? from.offset : log.logStartOffset
    const bytes =
      offset < endOffset
        ? await log.read(offset, READ_BYTES).catch(() => undefined)
        : Buffer.alloc(0)
    if (bytes === undefined || this.#active !== active) return UNAVAILABLE
    if (bytes.length === 0 && offset < endOffset && !log.isEmptyFrom(offset)) return UNAVAILABLE
    let size = 0
    let nextOffset = offset
    while (size + RECORDS_AT <= bytes.length && lastOffsetAt(bytes, size) < endOffset) {
      if (size + batchSizeAt(bytes, size) > bytes.length) break
      nextOffset = lastOffsetAt(bytes, size) + 1
      size += batchSizeAt(bytes, size)
    }
    const batches = bytes.subarray(0, size)
    const hasGaps = size === 0 ? offset !== endOffset : !isWithoutGaps(batches, offset)
    const next = { source, offset: size === 0 ? endOffset : nextOffset }
    return { type: 'records', batches, next, endOffset, hasGaps }
  }

  #watch(from: Position): WriterResponse | Promise<WriterResponse> {
    const { log, source } = this.#active!
    if (from.source !== source || from.offset !== log.logEndOffset) return { type: 'woken' }
    return this.#watchers.sleep(this.#deps.clock, WATCH_MS).then(() => ({ type: 'woken' }))
  }
}
