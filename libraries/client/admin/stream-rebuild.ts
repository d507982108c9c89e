/**
 * Decides whether the input of an odradek/streams application can rebuild its state. Every message
 * that advises or rejects a new name or a reset takes its verdict from here.
 */
import { commandOf } from '../../../base/shell-command.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { committedRequest, committedTopicsOf } from '../coordinator.ts'
import { readConfigs } from './configs.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { type AdminRequests, ask } from './requests.ts'
import {
  CHECKPOINTS,
  hasCheckpoints,
  isRepartitionTopic,
  isTable,
  readDescription,
  TOPOLOGY_SUFFIX,
  topicIds,
} from './stream-topics.ts'

export type Verdict =
  | { readonly is: 'complete' }
  /** 'looped' means that only a topic which the application writes is in the way. */
  | { readonly is: 'incomplete' | 'looped' | 'unknown'; readonly reason: string }

/** The advice without the facts. A `StateError` has it until they are known. */
export const UNCHECKED_ADVICE =
  'A new application name gives the right results only if the input still has all its records'

/** Throws KafkaError or ClientError, for example if an ACL hides one of the facts. */
export async function rebuildVerdict(requests: AdminRequests, app: string): Promise<Verdict> {
  const description = await readDescription(requests, app)
  const { topology = {}, ids, written, lost } = description
  const current = Object.entries(topology).filter(([name, { isRemoved }]) => {
    return !isRemoved && name !== CHECKPOINTS
  })
  const named = current.flatMap(([, { keys, sources }]) => sources ?? keys.split(', '))
  // Without `sources`, only the offsets tell which topics precede a repartition topic.
  const read = hasCheckpoints(description) ? [] : await committedTopics(requests, app)
  // Any input may have fed a topic that the application writes.
  const feeding = written.size > 0 ? [...ids.keys()].filter((one) => !isChangelog(app, one)) : []
  const history = current.flatMap(([, operator]) => operator.history ?? [])
  const all = new Set([...named, ...history, ...read.map(({ name }) => name), ...feeding])
  const inputs = [...all].filter((topic) => !isRepartitionTopic(app, topic))
  const own = app + TOPOLOGY_SUFFIX
  const present = await topicIds(requests, [own, ...inputs])
  const incomplete = (reason: string): Verdict => ({ is: 'incomplete', reason })
  const gone = (topic: string) =>
    incomplete(
      `it includes records that ${topic} no longer has, or that the program no longer reads`,
    )
  for (const topic of lost.keys()) return gone(topic)
  const filled: string[] = []
  for (const topic of inputs) {
    // A table needs only its current rows, but its lookups and updates need the earlier ones.
    const needsHistory = history.includes(topic)
    const isRows =
      !needsHistory && current.some(([, { form, keys }]) => keys === topic && isTable(form))
    // In a restored or mirrored cluster, all topics have new IDs.
    const isReplaced = ids.get(own) === present.get(own) && ids.get(topic) !== present.get(topic)
    if (!present.has(topic) || (isReplaced && ids.has(topic) && !isRows)) return gone(topic)
    if (current.some(([name]) => name === `${topic} start`))
      return incomplete(
        `the program begins at the end of ${topic}, and would skip the earlier records`,
      )
    const ranges = await lookUpRanges(requests, topic)
    if (ranges.some(({ earliest, latest }) => earliest < latest)) filled.push(topic)
    const policy = (await readConfigs(requests, { topic })).get('cleanup.policy')?.value ?? ''
    if (isRows && policy === 'compact') continue
    for (const { partition, earliest } of ranges) {
      if (earliest === 0) continue
      return incomplete(
        `the records of ${topic}-${partition} before offset ${earliest} were deleted`,
      )
    }
    if (isRows || !policy.includes('compact')) continue
    const subject = needsHistory ? `it depends on the earlier rows of ${topic}, which` : topic
    return incomplete(`${subject} is compacted, so it keeps only the last record of each key`)
  }
  const loop = filled.find((topic) => written.has(topic))
  if (loop !== undefined) {
    const reason = `the program writes and reads ${loop}, so it would count the records there twice`
    return { is: 'looped', reason }
  }
  if (hasCheckpoints(description) || (inputs.length > 0 && filled.length === 0))
    return { is: 'complete' }
  const fact = inputs.length > 0 ? `whether it writes ${filled.join(' or ')}` : 'what it reads'
  return { is: 'unknown', reason: `the version of the library that ran it has not noted ${fact}` }
}

const isChangelog = (app: string, topic: string): boolean =>
  topic.startsWith(`${app}-`) && topic.endsWith('-changelog')

/** Like `rebuildVerdict`, for a message whose own error matters more than a failure here. */
export function verdictOrUnknown(requests: AdminRequests, app: string): Promise<Verdict> {
  return rebuildVerdict(requests, app).catch((error) => ({ is: 'unknown', reason: String(error) }))
}

/** Returns a sentence, without a full stop, on whether and how to process the input again. */
export function rebuildAdvice(app: string, verdict: Verdict): string {
  switch (verdict.is) {
    case 'complete':
      return (
        'To process the input again, start the program under a new name, or run: ' +
        commandOf('npx odradek streams reset', [app])
      )
    case 'incomplete':
      return `The input cannot rebuild the state of ${app}, so do not delete it: ${verdict.reason}`
    case 'looped':
      return (
        `A reset cannot rebuild the state of ${app}: ${verdict.reason}. To process the input ` +
        'again, give the program a new name, and a new topic in place of that one'
      )
    case 'unknown':
      return UNCHECKED_ADVICE
  }
}

/** Returns the topics in which a group has offsets, with their metadata. */
export function committedTopics(requests: AdminRequests, group: string) {
  const request = { to: { group }, api: offsetFetch, ...committedRequest(group, null, false) }
  return ask(requests, request, (response) => committedTopicsOf(response, group))
}
