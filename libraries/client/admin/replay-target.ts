/** Decides whether a replay may write a dead letter to the topic that it names. */
import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import type { LogRecord } from '../../../base/wire/batch/records.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { isOfShareGroup, isResult, type Origin } from '../dead-letters.ts'
import { hasCode } from '../errors.ts'
import { readConfigs } from './configs.ts'
import { type AudienceOptions, handlerAdvice, ReplayAudience } from './replay-audience.ts'
import type { AdminRequests } from './requests.ts'
import { appWithTable, conflict } from './stream-apps.ts'
import { isInternalSource } from './stream-letters.ts'
import { readDescription, TOPOLOGY_SUFFIX } from './stream-topics.ts'
import { topicExists } from './topics.ts'
import { COMPUTED } from './verify-letters.ts'

const UNREAD = 'names a repartition topic that the application no longer uses'
const HARM = 'a replay could overwrite a newer row or restore an erased key'

/** Checks each topic and group of one replay once. */
export class ReplayTarget {
  readonly #requests: AdminRequests
  readonly #options: AudienceOptions
  readonly #audience: ReplayAudience
  readonly #checks = new Map<string, Promise<string | undefined>>()

  constructor(requests: AdminRequests, options: AudienceOptions) {
    this.#requests = requests
    this.#options = options
    this.#audience = new ReplayAudience(requests, options)
  }

  /**
   * Returns why this letter must not be written, completing "The dead letter ...". Throws
   * UserError if the topic takes no replay, or OtherGroupsError.
   */
  async doubtOf(record: LogRecord, origin: Origin): Promise<string | undefined> {
    const isInternal = isInternalSource(origin)
    if (isResult(record, origin, isInternal)) return COMPUTED
    const key = `${origin.topic} ${origin.group}`
    const doubt = await this.#checks.getOrInsertComputed(key, () =>
      isInternal ? this.#internalDoubt(origin) : this.#expectNoRows(record, origin),
    )
    if (doubt === undefined) await this.#audience.expectAllowed(origin)
    return doubt
  }

  /** Only the topic of a `keyBy` has records. The others have changes of tables and windows. */
  async #internalDoubt({ topic, group }: Origin): Promise<string | undefined> {
    const requests = this.#requests
    const name = /^-(.*)-repartition$/.exec(topic.slice(group.length))?.[1]
    if (name === undefined) return COMPUTED
    if (!(await topicExists(requests, topic))) return UNREAD
    if (!(await topicExists(requests, group + TOPOLOGY_SUFFIX))) return undefined
    const { topology = {} } = await readDescription(requests, group)
    if (`${name} input` in topology || topology[name]?.keys === topic) return COMPUTED
    const readers = Object.values(topology).filter(({ keys }) => keys.split(', ').includes(topic))
    return readers.length > 0 && readers.every(({ isRemoved }) => isRemoved) ? UNREAD : undefined
  }

  /** A replayed record is the newest of its key, and no check could exclude a concurrent write. */
  async #expectNoRows(record: LogRecord, origin: Origin): Promise<undefined> {
    const { topic, group } = origin
    const { deadLetterTopic } = this.#options
    const handle = handlerAdvice(origin, deadLetterTopic, false)
    const configs = await readConfigs(this.#requests, { topic }).catch((cause: unknown) => {
      if (!hasCode(cause, [TOPIC_AUTHORIZATION_FAILED])) throw cause
      // A queue cannot be compacted, so its users need no such ACL.
      if (isOfShareGroup(record)) return undefined
      const text =
        `a replay needs the ACL DescribeConfigs on ${topic}, to check that it is not compacted. ` +
        `Grant that, or to handle the dead letters in group ${group} alone, ${handle}`
      throw new UserError(text, 1, { code: 'unauthorized', cause })
    })
    if (configs === undefined || configs.get('queue.enable')?.value === 'true') return
    const isCompacted = configs.get('cleanup.policy')?.value?.includes('compact')
    const app = isCompacted ? undefined : await appWithTable(this.#requests, topic)
    if (!isCompacted && app === undefined) return
    const flags = ['--group', group, '--dead-letter', deadLetterTopic]
    throw conflict(
      `${isCompacted ? `topic ${topic} is compacted` : `${app} reads ${topic} as a table`}, so ` +
        `${HARM}. Write the rows that are still current again, and run ` +
        `\`${commandOf('npx odradek queue discard', [topic], flags)}\`. If group ${group} is a ` +
        `consumer that tolerates outdated rows, you can instead ${handle}`,
    )
  }
}
