/**
 * A client that commits, fetches and deletes offsets in groups without members, as consumers with
 * manual assignment do. It waits for each response, so the expected state is always known. After a
 * change with an unknown outcome, it abandons that group and uses a new one.
 */

import { GROUP_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { offsetDelete } from '../../../base/wire/messages/47-offset-delete.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { check } from '../../../libraries/client/errors.ts'
import type { Bookmark } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'

export interface BookmarkerSpec {
  readonly kind: 'bookmarker'
  readonly topic: string
  readonly groups: number
  /** Fraction of the operations that are fetches. */
  readonly looks: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

export async function runBookmarker(context: ClientContext, spec: BookmarkerSpec): Promise<void> {
  const { random } = context
  const cluster = context.connect(spec.timeoutMs)
  let made = 0
  const next = () => new OffsetCommitter(context, cluster, spec, `b-${context.name}-${made++}`)
  const places = Array.from({ length: spec.groups }, next)
  while (!context.isOver) {
    await context.rest(spec.pauseMs)
    const index = random.below(places.length)
    const place = places[index]!
    if (random.chance(spec.looks)) await place.fetch()
    else if (!(await place.change())) places[index] = next()
  }
  await cluster.close()
}

class OffsetCommitter {
  readonly #context: ClientContext
  readonly #link: CoordinatorLink
  readonly #topic: string
  readonly #group: string
  readonly #timeoutMs: number
  #offset = -1

  constructor(context: ClientContext, cluster: Cluster, spec: BookmarkerSpec, group: string) {
    this.#context = context
    this.#link = new CoordinatorLink(cluster, group)
    this.#topic = spec.topic
    this.#group = group
    this.#timeoutMs = spec.timeoutMs
  }

  async fetch(): Promise<void> {
    await this.#record('look', -1, async () => {
      const connection = await this.#link.connection()
      const options = { requireStable: false, timeoutMs: this.#timeoutMs }
      const found = await fetchCommitted(connection, this.#group, null, options)
      return found[0]?.partitions[0]?.committedOffset ?? -1
    })
  }

  /** Commits or deletes the offset. Returns false if the group's state is now unknown. */
  change(): Promise<boolean> {
    const { random } = this.#context
    if (this.#offset === -1 || random.chance(0.5)) return this.#set(random.below(1_000_000))
    return random.chance(0.5) ? this.#deleteGroup() : this.#deleteOffset()
  }

  #set(committedOffset: number): Promise<boolean> {
    return this.#record('set', committedOffset, async () => {
      const partition = { partitionIndex: 0, committedOffset, committedMetadata: '' }
      const body = {
        groupId: this.#group,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        topics: [{ name: this.#topic, partitions: [partition] }],
      }
      const options = { timeoutMs: this.#timeoutMs, newestVersion: COMMIT_BY_NAME }
      const response = await this.#link.ask(offsetCommit, () => body, options)
      this.#check(response.topics[0]?.partitions[0]?.errorCode)
      return committedOffset
    })
  }

  #deleteGroup(): Promise<boolean> {
    return this.#record('delete', -1, async () => {
      const body = { groupsNames: [this.#group] }
      const response = await this.#link.ask(deleteGroups, () => body, {
        timeoutMs: this.#timeoutMs,
      })
      this.#check(response.results[0]?.errorCode)
      return -1
    })
  }

  #deleteOffset(): Promise<boolean> {
    return this.#record('delete', -1, async () => {
      const topics = [{ name: this.#topic, partitions: [{ partitionIndex: 0 }] }]
      const body = { groupId: this.#group, topics }
      const response = await this.#link.ask(offsetDelete, () => body, {
        timeoutMs: this.#timeoutMs,
      })
      this.#check(response.errorCode)
      this.#check(response.topics[0]?.partitions[0]?.errorCode)
      return -1
    })
  }

  #check(errorCode = -1): void {
    if (errorCode !== 0) this.#link.forget()
    check(errorCode, this.#group)
  }

  async #record(
    did: Bookmark['did'],
    offset: number,
    work: () => Promise<number>,
  ): Promise<boolean> {
    const { recorder, name: client } = this.#context
    const entry = recorder.begin<Bookmark>({
      op: 'bookmark',
      client,
      group: this.#group,
      did,
      offset,
      startMs: recorder.nowMs,
      outcome: 'unknown',
    })
    try {
      entry.offset = await work()
      if (did !== 'look') this.#offset = entry.offset
      entry.outcome = 'ok'
      entry.endMs = recorder.nowMs
      return true
    } catch (error) {
      this.#link.forget()
      recorder.failed(entry, error)
      // GROUP_ID_NOT_FOUND is equivalent to a fetch that finds no offset.
      if (did === 'delete' && (error as { code?: unknown }).code === GROUP_ID_NOT_FOUND) {
        Object.assign(entry, { did: 'look', offset: -1, outcome: 'ok' })
      }
      return false
    }
  }
}
