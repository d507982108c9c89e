/**
 * Verifies where a dead letter claims to come from. Anybody who may write to a dead-letter topic
 * can set its headers, and a replay must not carry their records into a topic of their choice.
 */
import type { Origin } from '../../libraries/client/dead-letters.ts'
import { type CoordinatedGroup, deadLetterTopicOf } from '../cluster/group-queries.ts'
import { findGroup } from '../cluster/groups.ts'
import { settled } from '../cluster/retries.ts'
import { HttpError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'

export class OriginChecks {
  readonly #context: ApiContext
  readonly #topic: string
  readonly #groups = new Map<string, Promise<CoordinatedGroup | HttpError>>()

  /** `topic` is the dead-letter topic. */
  constructor(context: ApiContext, topic: string) {
    this.#context = context
    this.#topic = topic
  }

  /** Throws HttpError. */
  async expectGenuine(origin: Origin): Promise<void> {
    const doubt = await this.#groupDoubt(origin)
    if (doubt === undefined) return
    const message =
      `The record claims to come from topic ${origin.topic}, but ${doubt}. If you trust it, ` +
      'name that topic in `odradek queue replay`'
    throw new HttpError(409, 'UNVERIFIED_ORIGIN', message)
  }

  async #groupDoubt({ group, topic }: Origin): Promise<string | undefined> {
    const { cluster } = this.#context
    const found = await this.#groups.getOrInsertComputed(group, () =>
      settled(findGroup(cluster, group)),
    )
    if (found instanceof HttpError) {
      if (found.status === 404) return `group ${group} does not exist`
      throw found
    }
    if (deadLetterTopicOf(cluster.node, group, cluster.permissions, topic) !== this.#topic) {
      return `${this.#topic} is not the dead-letter topic of group ${group}`
    }
    return found.topics.includes(topic) ? undefined : `group ${group} does not read that topic`
  }
}
