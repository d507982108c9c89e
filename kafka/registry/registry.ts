/** The schema registry of one node: the writer, the copy, and the calls between them. */
import type { Clock } from '../../base/clock.ts'
import { Pauses } from '../../base/pauses.ts'
import { PARTS, type Part } from '../../libraries/schemas/framing.ts'
import { RegistryError, TIMED_OUT, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { STRATEGIES, type Strategy, topicOf } from '../../libraries/schemas/subjects.ts'
import type { Command, Outcome } from './commands.ts'
import { RegistryCopy } from './copy.ts'
import { RegistryProbe } from './probe.ts'
import type { RegistryState } from './state.ts'
import {
  RegistryWriter,
  WATCH_MS,
  WRITE_TIMEOUT_MS,
  type WriterDeps,
  type WriterRequest,
  type WriterResponse,
} from './writer.ts'

/** How long a request waits for a leader. This covers an election. */
const LEADER_WAIT_MS = 8000
const RETRY_MS = 100
const FOLLOW_RETRY_MS = 500
const CALL_TIMEOUT_MS = 2000
const TIMEOUTS_MS = {
  read: CALL_TIMEOUT_MS,
  change: CALL_TIMEOUT_MS + WRITE_TIMEOUT_MS,
  watch: CALL_TIMEOUT_MS + WATCH_MS,
}

const STRATEGY_SETTINGS = {
  key: 'confluent.key.subject.name.strategy',
  value: 'confluent.value.subject.name.strategy',
}

export interface RegistryDeps extends WriterDeps {
  /** The node that leads the topic's partition, or -1. */
  leader(): number
  /** Whether this node is cut off from the cluster, so that a client should try another one. */
  isCutOff?(): boolean
  /** Passes a request to `serve` on that node. Resolves to undefined if it does not respond. */
  call(nodeId: number, request: Buffer, timeoutMs: number): Promise<Buffer | undefined>
  /** Resolves to true once this node has the current metadata, and to false if it cannot tell. */
  refreshMetadata(): Promise<boolean>
  /** Returns a topic's own value for a setting. */
  topicSetting(topic: string, name: string): string | undefined
  /** Resolves to the reason if the topic could not be created. */
  createTopic(): Promise<string | undefined>
}

export class SchemaRegistry {
  readonly writer: RegistryWriter
  readonly clock: Clock
  readonly probe = new RegistryProbe()
  readonly #deps: RegistryDeps
  readonly #copy: RegistryCopy
  readonly #pauses = new Pauses()
  #phase: 'idle' | 'following' | 'closed' = 'idle'

  constructor(deps: RegistryDeps) {
    this.#deps = deps
    this.clock = deps.clock
    this.writer = new RegistryWriter(deps, (state, position) => {
      if (!this.isFollowing) return
      this.#copy.offer(state.toCopy(), position)
      this.#pauses.wakeAll()
    })
    this.#copy = new RegistryCopy({
      ask: (request) => this.#ask(request),
      isAbsent: async () => !this.exists && (await deps.refreshMetadata()) && !this.exists,
    })
  }

  /** Whether the registry's topic exists, which the first change creates. */
  get exists(): boolean {
    return this.#deps.topicId() !== undefined
  }

  /** Whether this node keeps a copy. */
  get isFollowing(): boolean {
    return this.#phase === 'following'
  }

  /** The local copy, which may lack the latest changes. */
  get state(): RegistryState {
    return this.#copy.state
  }

  strategyOf(topic: string, part: Part): Strategy {
    const name = this.#deps.topicSetting(topic, STRATEGY_SETTINGS[part])
    return STRATEGIES.find((one) => one === name?.trim().split('.').at(-1)) ?? 'TopicNameStrategy'
  }

  /** Returns the topic whose ACLs apply to a subject. */
  topicOf(subject: string): string {
    return topicOf(subject, (topic) =>
      PARTS.some((part) => this.strategyOf(topic, part) === 'TopicRecordNameStrategy'),
    )
  }

  /** Keeps the copy up to date from now on. A node that never uses the registry has no copy. */
  follow(): void {
    if (this.#phase !== 'idle') return
    this.#phase = 'following'
    // The node may still be under construction.
    void Promise.resolve().then(() => this.#follow())
  }

  close(): void {
    this.#phase = 'closed'
    this.#pauses.wakeAll()
  }

  /** Tries once to bring the copy up to date. Resolves to false if the leader is unreachable. */
  catchUp(): Promise<boolean> {
    this.follow()
    return this.#copy.catchUp()
  }

  /** Returns a state with every change that was acknowledged before. Throws RegistryError. */
  async current(): Promise<RegistryState> {
    const untilMs = this.clock.monotonicMs() + LEADER_WAIT_MS
    while (!(await this.catchUp())) {
      if (!(await this.#mayRetry(untilMs))) throw unavailable('it has no leader')
    }
    return this.state
  }

  /** Resolves when the change is replicated. Throws RegistryError. */
  async change(command: Command): Promise<Outcome> {
    const untilMs = this.clock.monotonicMs() + LEADER_WAIT_MS
    let isUncertain = false
    let obstacle: string | undefined
    do {
      obstacle = this.exists ? undefined : await this.#deps.createTopic()
      const response = await this.#ask({ type: 'change', command })
      if (response.type === 'rejected') throw new RegistryError(response.code, response.message)
      if (response.type === 'changed') {
        await this.catchUp()
        return response.outcome
      }
      isUncertain ||= response.type === 'uncertain'
      // A repeated deletion would report that there is nothing to delete.
    } while (!(isUncertain && command.type === 'delete') && (await this.#mayRetry(untilMs)))
    if (!isUncertain) throw unavailable(obstacle ?? 'it has no leader with enough replicas')
    throw new RegistryError(TIMED_OUT, 'The change timed out, and may or may not have been made')
  }

  /** Handles the call of a node. A response is a line of JSON, followed by any batches. */
  async serve(request: Buffer): Promise<Buffer> {
    const response = await this.writer.serve(JSON.parse(request.toString()))
    const line = Buffer.from(`${JSON.stringify({ ...response, batches: undefined })}\n`)
    return response.type === 'records' ? Buffer.concat([line, response.batches]) : line
  }

  async #ask(request: WriterRequest): Promise<WriterResponse> {
    const leader = this.#deps.leader()
    if (leader < 0 || this.#phase === 'closed') return { type: 'unavailable' }
    const body = Buffer.from(JSON.stringify(request))
    const bytes = await this.#deps.call(leader, body, TIMEOUTS_MS[request.type])
    if (bytes === undefined) return { type: 'uncertain' }
    const end = bytes.indexOf('\n')
    return { ...JSON.parse(bytes.toString('utf8', 0, end)), batches: bytes.subarray(end + 1) }
  }

  async #follow(): Promise<void> {
    while (this.#phase === 'following') {
      const isCurrent = this.exists && (await this.#copy.catchUp())
      this.probe.isCurrent = isCurrent || !this.exists
      const response = isCurrent && (await this.#ask({ type: 'watch', from: this.#copy.position }))
      if (response === false || response.type !== 'woken') await this.#pause(FOLLOW_RETRY_MS)
    }
  }

  async #mayRetry(untilMs: number): Promise<boolean> {
    await this.#pause(RETRY_MS)
    if (this.#deps.isCutOff?.() === true) return false
    return this.#phase !== 'closed' && this.clock.monotonicMs() < untilMs
  }

  async #pause(delayMs: number): Promise<void> {
    if (this.#phase !== 'closed') await this.#pauses.sleep(this.clock, delayMs)
  }
}

const unavailable = (reason: string) =>
  new RegistryError(UNAVAILABLE, `The schema registry is unavailable: ${reason}`)
