/**
 * Decides whether a topic may receive dead-letter records, and creates it if that is enabled. A
 * topic must opt in (KIP-1191), and the users who configured the group must be allowed to read the
 * source and write the topic. The ACLs are checked for each write, because a group's topics change.
 */

import { CLUSTER_NAME, OPERATIONS, RESOURCES } from '../../base/security/acls.ts'
import {
  errorName,
  MESSAGE_TOO_LARGE,
  NONE,
  POLICY_VIOLATION,
  TOPIC_ALREADY_EXISTS,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import type { Failure } from '../../kafka/api/spec.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { isOn, DEAD_LETTERS_ENABLE as OPT_IN } from '../../kafka/config/topic-log-config.ts'
import type { AuthorizerPort, ControllerPort } from '../../kafka/control.ts'
import type {
  DeadLetterSource,
  DeadLetterTopics,
} from '../../kafka/coordinator/share/leader/dead-letters.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { deadLetterOwners } from '../../kafka/metadata/security/dead-letter-owners.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { ShareCalls } from './share-calls.ts'

const PREFIX = 'errors.deadletterqueue.topic.name.prefix'
const AUTO_CREATION = 'errors.deadletterqueue.auto.create.topics.enable'
const CREATION_TIMEOUT_MS = 10_000

export interface DeadLetterTopicsDeps {
  readonly calls: Pick<ShareCalls, 'append'>
  readonly controller: ControllerPort
  readonly authorizer: Pick<AuthorizerPort, 'allows'> | undefined
  image(): MetadataImage
  settings(): Settings
}

export class NodeDeadLetterTopics implements DeadLetterTopics {
  readonly #deps: DeadLetterTopicsDeps

  constructor(deps: DeadLetterTopicsDeps) {
    this.#deps = deps
  }

  async append(
    name: string,
    source: DeadLetterSource,
    batch: Buffer,
  ): Promise<Failure | undefined> {
    const { image, settings, calls } = this.#deps
    const prefix = settings().text(PREFIX)
    if (!name.startsWith(prefix)) {
      const message = `The name of topic ${name} does not start with '${prefix}' (${PREFIX}).`
      return { errorCode: POLICY_VIOLATION, message }
    }
    const denial = this.#denial(name, source)
    if (denial !== undefined) return denial
    if (!image().topics.has(name) && settings().boolean(AUTO_CREATION)) {
      const errorCode = await this.#create(name)
      if (errorCode !== NONE && errorCode !== TOPIC_ALREADY_EXISTS) {
        return { errorCode, message: `Topic ${name} cannot be created (${errorName(errorCode)}).` }
      }
    }
    const topic = image().topics.get(name)
    if (topic === undefined) {
      const message = `Topic ${name} does not exist. Create it with ${OPT_IN}=true.`
      return { errorCode: UNKNOWN_TOPIC_OR_PARTITION, message }
    }
    if (!takesDeadLetters(image(), name)) {
      const message = `Topic ${name} does not accept dead letters. Set ${OPT_IN}=true on it.`
      return { errorCode: POLICY_VIOLATION, message }
    }
    const partition = source.partition % topic.partitions.length
    const errorCode = await calls.append({ topicId: topic.id, partition, batch })
    if (errorCode === NONE) return undefined
    const advice = errorCode === MESSAGE_TOO_LARGE ? ' Raise its max.message.bytes.' : ''
    return { errorCode, message: `Topic ${name} returned ${errorName(errorCode)}.${advice}` }
  }

  #denial(name: string, source: DeadLetterSource): Failure | undefined {
    const { authorizer, image } = this.#deps
    if (authorizer === undefined) return undefined
    const needs = [
      [source.isCopied ? 'read' : 'describe', source.topic],
      ['write', name],
    ] as const
    for (const { setting, owner } of deadLetterOwners(image(), source)) {
      // Whoever may change ACLs could grant themselves the rest.
      if (authorizer.allows(owner, OPERATIONS.alter, RESOURCES.cluster, CLUSTER_NAME)) continue
      const lacking = needs.find(
        ([to, on]) => !authorizer.allows(owner, OPERATIONS[to], RESOURCES.topic, on),
      )
      if (lacking === undefined) continue
      const message =
        `${owner.principal} set ${setting} of group ${source.groupId}, but may not ` +
        `${lacking.join(' topic ')}. Grant that, or set it again as another user.`
      return { errorCode: TOPIC_AUTHORIZATION_FAILED, message }
    }
    return undefined
  }

  async #create(name: string): Promise<number> {
    const configs = [{ name: OPT_IN, value: 'true' }]
    const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments: [], configs }]
    try {
      const request = { topics, timeoutMs: CREATION_TIMEOUT_MS, validateOnly: false }
      return (await this.#deps.controller.ask(createTopics, request)).topics[0]!.errorCode
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      return error.errorCode
    }
  }
}

export function takesDeadLetters(image: MetadataImage, topic: string): boolean {
  return isOn(overridesOf(image, RESOURCE.topic, topic), OPT_IN)
}
