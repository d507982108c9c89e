/**
 * Rejects the admin operations that would separate the state of an odradek/streams application
 * from its offsets or partitions. An application that ACLs hide is not found, and then stops by
 * itself (libraries/streams/checkpoints.ts).
 */
import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { committedRequest, committedTopicsOf } from '../coordinator.ts'
import { hasCode } from '../errors.ts'
import { jsonIn } from '../group/numeric-json.ts'
import { type AdminRequests, ask } from './requests.ts'

export const TOPOLOGY_SUFFIX = '-__topology-changelog'
export const CHECKPOINTS_SUFFIX = '-__offsets-changelog'
const REPARTITION = /-(repartition|subscription-(registration|response)-topic)$/
/** The metadata of an offset that has passed `checkedMoves`. */
export const CHOSEN = 'chosen'
/** Replaces `CHOSEN` if the offset was past the end of its partition, and has moved to that end. */
export const TRUNCATED = 'truncated'

/** The value of a record in an application's checkpoint topic. Its key is `TOPIC/PARTITION`. */
export interface Checkpoint {
  readonly offset: number
  readonly metadata: string
  /** The ID of the input topic. */
  readonly inputId: string
  /** The ID of the checkpoint topic, which differs in a restored or mirrored cluster. */
  readonly ownId: string
}

interface Move {
  readonly topic: string
  readonly partition: number
  readonly current: number | null
  readonly next: number
  readonly start: number
  readonly end: number
}

export const conflict = (text: string): UserError => new UserError(text, 1, { code: 'conflict' })

export function isRepartitionTopic(app: string, topic: string): boolean {
  return topic.startsWith(`${app}-`) && REPARTITION.test(topic)
}

export function reprocessAdvice(app: string): string {
  return (
    'To process the input again, start the program under a new name, or run: ' +
    commandOf('npx odradek streams reset', [app])
  )
}

export function growthAdvice(app: string): string {
  return (
    `Start the program under a new name, as in app('${app}-2', ...), and put ` +
    ".keyBy('by-key', (_, key) => key, KEY_CODEC) before its first operator with state, so that " +
    'the records of a key meet whichever partitions they are in'
  )
}

function topicNames(requests: AdminRequests, names: readonly string[] | null): Promise<string[]> {
  const body = { topics: names?.map((name) => ({ name })) ?? null, allowAutoTopicCreation: false }
  return ask(requests, { to: 'any', api: metadata, body }, ({ topics }) => {
    return [...topics].flatMap(({ name, partitions }) => (partitions.length > 0 ? name! : []))
  })
}

/** Whether a group is that of a stream application with state. */
async function hasStreamState(requests: AdminRequests, group: string): Promise<boolean> {
  const topology = group + TOPOLOGY_SUFFIX
  if ((await topicNames(requests, [topology])).length === 0) return false
  return (await topicNames(requests, null)).some((name) => {
    return name !== topology && name.startsWith(`${group}-`) && name.endsWith('-changelog')
  })
}

/**
 * Returns the moves of a group's offsets, each with the metadata to commit. Throws UserError if an
 * application with state would process a record again, or skip an internal one.
 */
export async function checkedMoves<M extends Move>(
  requests: AdminRequests,
  group: string,
  moves: M[],
): Promise<M[]> {
  if (!(await hasStreamState(requests, group))) return moves
  return moves.map((move) => {
    const { topic, partition, current, next, start, end } = move
    if (isRepartitionTopic(group, topic) && current !== null && next > Math.max(current, start)) {
      throw conflict(
        `${topic} is an internal topic of the stream application ${group}, whose state needs all ` +
          'its records; name the input topics whose records you want to skip',
      )
    }
    if (next >= (current ?? 0)) return { ...move, metadata: CHOSEN }
    if (next === end) return { ...move, metadata: TRUNCATED }
    throw conflict(
      `${group} is a stream application whose state includes ${topic}-${partition} up to offset ` +
        `${current}, so it would count records twice. ${reprocessAdvice(group)}`,
    )
  })
}

/** Throws UserError if the state of an application depends on the partition count of a topic. */
export async function checkCanGrow(requests: AdminRequests, topic: string): Promise<void> {
  for (const name of await topicNames(requests, null)) {
    if (!name.endsWith(CHECKPOINTS_SUFFIX)) continue
    const app = name.slice(0, -CHECKPOINTS_SUFFIX.length)
    if (!(await isPinned(requests, app, topic))) continue
    const remove = commandOf('npx odradek streams delete', [app])
    const forget = commandOf('npx odradek group delete', [app], ['--topic', topic])
    throw conflict(
      `the stream application ${app} keeps its state by the partitions of ${topic}, and would ` +
        `stop if their number changed. ${growthAdvice(app)}. Then run \`${remove}\`, and add the ` +
        `partitions. If ${app} no longer reads the topic, run \`${forget}\``,
    )
  }
}

/** Reads the notes at the end of an offset's metadata (libraries/streams/offset-metadata.ts). */
async function isPinned(requests: AdminRequests, app: string, topic: string): Promise<boolean> {
  const request = { to: { group: app }, api: offsetFetch, ...committedRequest(app, null, false) }
  try {
    const topics = await ask(requests, request, (response) => committedTopicsOf(response, app))
    return (topics.find(({ name }) => name === topic)?.partitions ?? []).some(({ metadata }) => {
      const notes = jsonIn(metadata?.split(' ').at(-1)) as { isPinned?: true } | undefined
      return notes?.isPinned === true
    })
  } catch (error) {
    if (hasCode(error, [GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND])) return false
    throw error
  }
}
