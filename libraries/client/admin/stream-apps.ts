/**
 * Rejects the admin operations that would separate the state of an odradek/streams application
 * from its offsets or partitions. An application that ACLs hide is not found, and then stops by
 * itself (libraries/streams/release/checkpoints.ts).
 */
import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import {
  GROUP_AUTHORIZATION_FAILED,
  GROUP_ID_NOT_FOUND,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../../base/wire/errors.ts'
import { hasCode } from '../errors.ts'
import { jsonIn } from '../group/metadata-json.ts'
import type { AdminRequests } from './requests.ts'
import { committedTopics, rebuildAdvice, verdictOrUnknown } from './stream-rebuild.ts'
import {
  CHECKPOINTS_SUFFIX,
  hasCheckpoints,
  isRepartitionTopic,
  isTable,
  readCheckpoints,
  readDescription,
  TOPOLOGY_SUFFIX,
  topicIds,
} from './stream-topics.ts'

/** The metadata of an offset that has passed `checkedMoves`. */
export const CHOSEN = 'chosen'
/** Replaces `CHOSEN` if the offset was past the end of its partition, and has moved to that end. */
export const TRUNCATED = 'truncated'

interface Move {
  readonly topic: string
  readonly partition: number
  readonly current: number | null
  readonly next: number
  readonly start: number
  readonly end: number
}

export const conflict = (text: string): UserError => new UserError(text, 1, { code: 'conflict' })

/** The way to more partitions for a stream. It keeps the state, so it needs no earlier input. */
export const KEY_BY_ADVICE =
  "To keep the state, stop all its processes, put .keyBy('by-key', (_, key) => key, KEY_CODEC) " +
  'directly after t.stream(...), and start it with the option accept that it then asks for. ' +
  'Write t.each(NAME, TOPIC, ...) as t.stream(TOPIC).keyBy(...).each(NAME, ...), and merge such ' +
  'streams if the handler reads several topics'

/** A keyBy would miss the state of keys that a producer has placed by its own rule. */
export const ANY_ADVICE =
  "The program declares the partitioner 'any', so more partitions need both a keyBy directly " +
  'after t.stream(...) and state that is built again'

/** Whether a group is that of a stream application with state. */
async function hasStreamState(requests: AdminRequests, group: string): Promise<boolean> {
  const own = await topicIds(requests, [group + TOPOLOGY_SUFFIX, group + CHECKPOINTS_SUFFIX])
  if (own.has(group + CHECKPOINTS_SUFFIX)) return true
  if (own.size === 0) return false
  const names = [...(await topicIds(requests, null)).keys()]
  const longer = appsIn(names).filter((app) => app.startsWith(`${group}-`))
  return names.some((name) => {
    if (own.has(name) || longer.some((app) => name.startsWith(`${app}-`))) return false
    return name.startsWith(`${group}-`) && name.endsWith('-changelog')
  })
}

function appsIn(topics: readonly string[]): string[] {
  const own = topics.filter((name) => name.endsWith(TOPOLOGY_SUFFIX))
  return own.map((name) => name.slice(0, -TOPOLOGY_SUFFIX.length))
}

/** Returns the checkpoints whose offsets are those of today's topics. */
export async function currentCheckpoints(requests: AdminRequests, app: string) {
  const topic = app + CHECKPOINTS_SUFFIX
  const ownId = (await topicIds(requests, [topic])).get(topic)
  if (ownId === undefined || !hasCheckpoints(await readDescription(requests, app))) return undefined
  const all = [...(await readCheckpoints(requests, app))].map(([key, checkpoint]) => {
    const [input, partition] = key.split('/') as [string, string]
    const isCopy = checkpoint.ownId !== ownId
    return { ...checkpoint, topic: input, partition: Number(partition), isCopy }
  })
  const ids = await topicIds(requests, [...new Set(all.map((one) => one.topic))])
  // The offsets of a topic that has been replaced say nothing about the new one.
  return all.filter((one) => (one.isCopy ? ids.has(one.topic) : one.inputId === ids.get(one.topic)))
}

/**
 * Returns the moves of a group's offsets, each with the metadata to commit. Throws UserError if an
 * application with state would process a record again, or skip an internal one.
 */
export async function checkedMoves<M extends Move>(
  requests: AdminRequests,
  group: string,
  given: M[],
  isShift: boolean,
): Promise<M[]> {
  // An application would process records again without the metadata of its offsets.
  const keepsUnmoved =
    isShift &&
    (given.some(({ topic }) => isRepartitionTopic(group, topic)) ||
      (await topicIds(requests, [group + TOPOLOGY_SUFFIX])).size > 0)
  const moves = given.map((one) =>
    keepsUnmoved && one.next === one.current ? { ...one, isKept: true } : one,
  )
  if (!(await hasStreamState(requests, group))) return moves
  const isRewind = moves.some(({ current, next }) => next < (current ?? 0))
  const checkpoints = isRewind ? await currentCheckpoints(requests, group).catch(unlessDenied) : []
  const checked: M[] = []
  for (const move of moves) {
    const { topic, partition, current, next, start, end } = move
    if (isRepartitionTopic(group, topic) && current !== null && next > Math.max(current, start)) {
      throw conflict(
        `${topic} is an internal topic of the stream application ${group}, whose state needs all ` +
          'its records; name the input topics whose records you want to skip',
      )
    }
    // An earlier skip has moved the offset, but not the state.
    const checkpoint = checkpoints?.find((one) => {
      return one.topic === topic && one.partition === partition && !one.isCopy
    })
    const included = Math.min(current ?? 0, checkpoint?.offset ?? Infinity)
    if (next < included && next !== end) {
      const advice = rebuildAdvice(group, await verdictOrUnknown(requests, group))
      throw conflict(
        `${group} is a stream application whose state includes ${topic}-${partition} up to ` +
          `offset ${included}, so it would count records twice. ${advice}`,
      )
    }
    checked.push({ ...move, metadata: next < included ? TRUNCATED : CHOSEN })
  }
  return checked
}

/** Throws UserError if the state of an application depends on the partition count of a topic. */
export async function checkNoAppIsPinned(requests: AdminRequests, topic: string): Promise<void> {
  for (const app of appsIn([...(await topicIds(requests, null)).keys()])) {
    const use = await pinningUse(requests, app, topic).catch(unlessDenied)
    if (use === undefined) continue
    throw conflict(
      `the stream application ${app} keeps its state by the partitions of ${topic}, and would ` +
        `stop if their number changed. ${await growthAdvice(requests, app, topic, use)}`,
    )
  }
}

async function growthAdvice(requests: AdminRequests, app: string, topic: string, use: Use) {
  if (use === 'stream') return `${KEY_BY_ADVICE}. Then add the partitions`
  if (use === 'unknown') {
    const forget = commandOf('npx odradek group delete', [app], ['--topic', topic])
    return `If it reads a stream there, add a keyBy first. If it reads nothing, run \`${forget}\``
  }
  const verdict = await verdictOrUnknown(requests, app)
  if (use === 'any') return `${ANY_ADVICE}. ${rebuildAdvice(app, verdict)}`
  const advice = verdict.is === 'complete' ? '' : `. ${rebuildAdvice(app, verdict)}`
  if (verdict.is === 'incomplete') return `A table's topic cannot gain partitions${advice}`
  return `Write the rows of the table to a new topic, and read that under a new name${advice}`
}

type Use = 'stream' | 'any' | 'table' | 'unknown'

/** Returns how an application reads a topic whose partition count its state depends on. */
async function pinningUse(
  requests: AdminRequests,
  app: string,
  topic: string,
): Promise<Use | undefined> {
  const offsets = (await committedTopics(requests, app)).find(({ name }) => name === topic)
  if (offsets === undefined) return undefined
  // The notes are at the end of an offset's metadata (libraries/streams/offset-metadata.ts).
  const isNoted = offsets.partitions.some(({ metadata }) => {
    return (jsonIn(metadata?.split(' ').at(-1)) as { isPinned?: true } | undefined)?.isPinned
  })
  const description = await readDescription(requests, app).catch(unlessDenied)
  if (description === undefined) return isNoted ? 'unknown' : undefined
  const current = Object.entries(description.topology ?? {}).filter(([name, { isRemoved }]) => {
    return !isRemoved && name !== `${topic} start`
  })
  const keyed = current.filter(([, { keys }]) => keys.split(', ').includes(topic))
  if (keyed.some(([, { form }]) => isTable(form))) return 'table'
  if (keyed.some(([, { hasAnyPlacement }]) => hasAnyPlacement)) return 'any'
  if (keyed.length > 0) return 'stream'
  return isNoted ? 'unknown' : undefined
}

export function unlessDenied(error: unknown): undefined {
  const codes = [GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND, TOPIC_AUTHORIZATION_FAILED]
  if (hasCode(error, codes)) return undefined
  throw error
}
