/**
 * Resolves the regular expressions of consumer groups to topic names, and records the results. A
 * heartbeat starts the work, which continues in slices if it takes long.
 *
 * A group has one result for each expression. That result contains only the topics that all members
 * using the expression may describe, so no member is assigned a topic that is hidden from it.
 */
import type { Pattern } from '../../../../base/pattern.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import type { ClusterChange } from '../cluster-view.ts'
import type { GroupDeps } from '../options.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import { STATIC_LEAVE_EPOCH } from './reconcile.ts'
import type { ConsumerSteps } from './steps.ts'

/** A member's permission to describe topics. */
export interface Viewer {
  /** Equal for clients that have the same permissions. */
  readonly identity: string
  mayDescribe(topic: string): boolean
}

/** After more topic changes than this, all topics are matched again. */
const CHANGED_TOPICS_MAX = 1000

interface Resolution {
  readonly group: ConsumerGroup
  readonly regex: string
  /** The members that have sent a heartbeat to this coordinator, by member ID. */
  readonly viewers: Map<string, Viewer>
  pattern: Pattern | undefined
  /** The topics that have changed since the last run started. */
  changed: Set<string> | 'all'
  /** True while the recorded result contains a topic that a member may not describe. */
  isUnsafe: boolean
  isRunning: boolean
  /** Monotonic time of the last run over all topics. */
  refreshedMs: number
}

const NO_MATCH: Pattern = { matches: () => false }

export class RegexResolver {
  readonly #deps: GroupDeps
  readonly #steps: ConsumerSteps
  readonly #groups = new Map<ConsumerGroup, Map<string, Resolution>>()

  constructor(deps: GroupDeps, steps: ConsumerSteps) {
    this.#deps = deps
    this.#steps = steps
  }

  onClusterChanged({ topics, areAclsChanged }: ClusterChange): void {
    for (const resolutions of this.#groups.values()) {
      for (const resolution of resolutions.values()) {
        const { changed } = resolution
        if (changed === 'all') continue
        if (areAclsChanged || changed.size + topics.size > CHANGED_TOPICS_MAX) {
          resolution.changed = 'all'
        } else for (const topic of topics) changed.add(topic)
      }
    }
  }

  /** Must be called when a member stops using `regex`, after its record has been replayed. */
  forget(group: ConsumerGroup, memberId: string, regex: string): void {
    const resolutions = this.#groups.get(group)
    const resolution = resolutions?.get(regex)
    if (resolutions === undefined || resolution === undefined) return
    const identity = resolution.viewers.get(memberId)?.identity
    resolution.viewers.delete(memberId)
    if (!hasIdentity(resolution, identity)) resolution.changed = 'all'
    if (!group.regexes.has(regex)) resolutions.delete(regex)
    if (resolutions.size === 0) this.#groups.delete(group)
  }

  /** Returns true if the assignor must wait, because a result is missing or unsafe. */
  isPending(group: ConsumerGroup): boolean {
    for (const { isRunning, isUnsafe, regex } of this.#groups.get(group)?.values() ?? []) {
      if (isUnsafe || (isRunning && !group.resolved.has(regex))) return true
    }
    return false
  }

  /** Called for each heartbeat of a member that subscribes to `regex`. */
  refresh(group: ConsumerGroup, memberId: string, regex: string, viewer: Viewer): void {
    const { clock, options, patterns, slices } = this.#deps
    const resolution = this.#resolutionOf(group, regex)
    const known = group.resolved.get(regex)
    if (resolution.viewers.get(memberId)?.identity !== viewer.identity) {
      const isNew = !hasIdentity(resolution, viewer.identity)
      if (isNew && [...(known ?? [])].some((topic) => !viewer.mayDescribe(topic))) {
        resolution.isUnsafe = true
      }
    }
    resolution.viewers.set(memberId, viewer)
    if (resolution.isRunning) return
    const isDue = clock.monotonicMs() - resolution.refreshedMs >= options.consumer.regexRefreshMs
    if (isDue || known === undefined) resolution.changed = 'all'
    const { changed, isUnsafe } = resolution
    if (!isUnsafe && changed !== 'all' && changed.size === 0) return
    if (!isUnsafe && known !== undefined && !knowsAllMembers(resolution)) return
    resolution.isRunning = true
    resolution.pattern ??= patterns.cached(regex)
    if (resolution.pattern !== undefined) {
      slices.run(this.#whileWanted(resolution, this.#run(resolution, resolution.pattern)))
      return
    }
    void patterns.compile(regex).then((pattern) => {
      resolution.pattern = typeof pattern === 'string' ? NO_MATCH : pattern
      slices.run(this.#whileWanted(resolution, this.#run(resolution, resolution.pattern)))
    })
  }

  #resolutionOf(group: ConsumerGroup, regex: string): Resolution {
    const resolutions = this.#groups.get(group) ?? new Map<string, Resolution>()
    let resolution = resolutions.get(regex)
    if (resolution === undefined) {
      const state = { isUnsafe: false, isRunning: false, refreshedMs: 0, pattern: undefined }
      resolution = { group, regex, viewers: new Map(), changed: 'all', ...state }
      this.#groups.set(group, resolutions.set(regex, resolution))
    }
    return resolution
  }

  /** Ends `run` early if the term has ended, or no member uses the expression any more. */
  *#whileWanted(resolution: Resolution, run: Generator<void>): Generator<void> {
    const { group, regex } = resolution
    const isWanted = () =>
      this.#steps.isActive && this.#groups.get(group)?.get(regex) === resolution
    while (isWanted() && run.next().done !== true) yield
  }

  /** Yields after each topic, so that the caller can pause. */
  *#run(resolution: Resolution, pattern: Pattern): Generator<void> {
    const { cluster, clock } = this.#deps
    const { group, regex, changed } = resolution
    const known = group.resolved.get(regex)
    resolution.changed = new Set()
    if (changed === 'all') resolution.refreshedMs = clock.monotonicMs()
    const names = changed === 'all' ? cluster.topicNames() : new Set([...(known ?? []), ...changed])
    const viewers = new Map([...resolution.viewers.values()].map((one) => [one.identity, one]))
    const checks = [...viewers.values()]
    const topics: string[] = []
    for (const name of names) {
      const isMatch =
        cluster.topic(name) !== undefined && (known?.has(name) || pattern.matches(name))
      if (isMatch && checks.every((viewer) => viewer.mayDescribe(name))) topics.push(name)
      yield
    }
    resolution.isRunning = false
    // The run is repeated if a member with other permissions has joined in the meantime.
    const isComplete = resolution.viewers.values().every((one) => viewers.has(one.identity))
    if (isComplete && this.#record(resolution, topics) === NONE) resolution.isUnsafe = false
    else resolution.changed = 'all'
  }

  #record({ group, regex }: Resolution, topics: string[]): number {
    const known = group.resolved.get(regex)
    if (known?.size === topics.length && topics.every((topic) => known.has(topic))) return NONE
    const value = { topics: topics.sort(), version: 0, timestamp: this.#deps.clock.nowMs() }
    const record = { type: 'consumer-regex', group: group.groupId, regex, value } as const
    // The first result belongs to the rebalance that the subscription itself has started.
    if (known === undefined && group.epoch > group.targetEpoch) return this.#steps.write([record])
    return this.#steps.bumpEpoch(group, { reason: 'topics-changed' }, [record])
  }
}

function hasIdentity({ viewers }: Resolution, identity: string | undefined): boolean {
  for (const viewer of viewers.values()) if (viewer.identity === identity) return true
  return false
}

/** After a failover, a member's permissions are unknown until its first heartbeat. */
function knowsAllMembers({ group, regex, viewers }: Resolution): boolean {
  if (viewers.size === group.regexes.get(regex)) return true
  for (const [memberId, { subscribedTopicRegex }] of group.members) {
    if (subscribedTopicRegex !== regex || viewers.has(memberId)) continue
    if (group.assignmentOf(memberId).epoch !== STATIC_LEAVE_EPOCH) return false
  }
  return true
}
