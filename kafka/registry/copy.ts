/**
 * A node's copy of the registry, which serves all reads. It follows the writer's log.
 *
 * Invariant: `state` is the replay of a replicated prefix of the log. After a change of leader, or
 * a gap that compaction left, a new state is loaded while the old one keeps serving.
 */
import { CorruptionError } from '../../base/errors.ts'
import { batchSizeAt, isControlAt } from '../../base/wire/batch/batch-layout.ts'
import { decodeBatch } from '../../base/wire/batch/records.ts'
import { WireError } from '../../base/wire/reader.ts'
import { registryRecords } from './records.ts'
import { RegistryState } from './state.ts'
import type { Position, WriterRequest, WriterResponse } from './writer.ts'

export interface CopyDeps {
  ask(request: WriterRequest): Promise<WriterResponse>
  /** Resolves to true only if the current metadata confirms that the topic does not exist. */
  isAbsent(): Promise<boolean>
}

const NOWHERE: Position = { source: '', offset: 0 }

export class RegistryCopy {
  state = new RegistryState()
  position = NOWHERE
  readonly #deps: CopyDeps
  #running: Promise<boolean> = Promise.resolve(true)
  #next: Promise<boolean> | undefined
  #offered: { readonly state: RegistryState; readonly position: Position } | undefined

  constructor(deps: CopyDeps) {
    this.#deps = deps
  }

  /**
   * Resolves to true once `state` has every change that was acknowledged before this call, and to
   * false if the writer cannot be reached. Concurrent calls share one round.
   */
  catchUp(): Promise<boolean> {
    this.#next ??= this.#running.then(() => {
      this.#next = undefined
      this.#running = this.#round()
      return this.#running
    })
    return this.#next
  }

  /** Saves the next round from reading the log up to `position`, if that is still the source. */
  offer(state: RegistryState, position: Position): void {
    this.#offered = { state, position }
  }

  async #round(): Promise<boolean> {
    if (await this.#deps.isAbsent()) {
      if (this.position !== NOWHERE) this.state = new RegistryState()
      this.position = NOWHERE
      return true
    }
    let { state, position } = this
    let endOffset = 0
    let isFromStart = false
    for (;;) {
      const response = await this.#deps.ask({ type: 'read', from: position })
      if (response.type !== 'records') return false
      const offered = this.#offered
      this.#offered = undefined
      if (response.next.source !== position.source) {
        endOffset = response.endOffset
        isFromStart = offered?.position.source !== response.next.source
        state = isFromStart ? new RegistryState() : offered!.state
        if (!isFromStart) {
          position = offered!.position
          continue
        }
      } else if (response.hasGaps && !isFromStart) {
        position = NOWHERE
        continue
      }
      endOffset ||= response.endOffset
      if (!replay(state, response.batches)) return false
      position = response.next
      const isDone = position.offset >= endOffset
      if (isDone) this.state = state
      if (state === this.state) this.position = position
      if (isDone) return true
    }
  }
}

/** Returns false, and changes nothing, if a batch is corrupt. */
function replay(state: RegistryState, batches: Buffer): boolean {
  const decoded = []
  try {
    for (let at = 0; at < batches.length; at += batchSizeAt(batches, at)) {
      if (!isControlAt(batches, at)) decoded.push(decodeBatch(batches, at))
    }
  } catch (error) {
    if (error instanceof CorruptionError) return false
    throw error
  }
  for (const { key, value } of decoded.flat()) {
    try {
      const record = key && registryRecords.decode(key, value)
      if (record) state.replay(record)
    } catch (error) {
      // The writer skips the same record, and logs it.
      if (!(error instanceof WireError)) throw error
    }
  }
  return true
}
