/** Implements `client.read`. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { between, list, offsetSpecOf, oneOf } from '../options/values.ts'
import { persist } from '../retry.ts'
import type { TopicView } from '../topic-table.ts'
import { expectKeyed, expectTopic, mayWaitFor, type Topic } from '../topics/topic.ts'
import type { ConsumerRecord, ReadOptions, Records } from '../types.ts'
import { decoded } from './decode.ts'
import type { ConsumerDeps } from './group-consumer.ts'
import type { KeyHistories } from './key-history.ts'
import { isolationOf } from './plan.ts'
import { checkPosition, parsePosition, printPosition, type ReadPosition } from './read-position.ts'
import { Reading } from './reading.ts'

type AnyTopic = Topic<unknown, unknown>
type AnyRecords = AsyncGenerator<ConsumerRecord<unknown, unknown>, void>

const READ_OPTIONS: OptionNames<ReadOptions> = {
  from: true,
  until: true,
  resume: true,
  key: true,
  partitions: true,
  isolation: true,
  skipGaps: true,
  signal: true,
}

/** The start of a partition that a position does not list, because it was added later. */
const ADDED = { offset: 0 }

/** Returns the position after the records that have been yielded. */
interface Progress {
  position: () => string | undefined
}

export function read<K, V>(
  deps: ConsumerDeps,
  histories: KeyHistories,
  topic: Topic<K, V>,
  options: ReadOptions<K>,
): Records<K, V> {
  const progress: Progress = { position: () => options.resume }
  const records =
    typeof options === 'object' && options !== null && 'key' in options
      ? readKey(deps, histories, topic as AnyTopic, options)
      : readAll(deps, topic as AnyTopic, options, progress)
  const position = { get: () => progress.position() }
  return Object.defineProperty(records, 'position', position) as Records<K, V>
}

function planOf(topic: AnyTopic, options: ReadOptions<unknown>) {
  expectTopic('read()', topic)
  checkOptionNames('read()', options, READ_OPTIONS)
  options.signal?.throwIfAborted()
  return {
    isolation: isolationOf(options.isolation),
    skipGaps: oneOf('skipGaps', options.skipGaps ?? false, [true, false]),
    signal: options.signal,
  }
}

function viewOf({ cluster }: ConsumerDeps, { name }: AnyTopic): Promise<TopicView> {
  const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
  return persist(cluster, deadlineMs, () => cluster.refresh(name))
}

async function* readKey(
  deps: ConsumerDeps,
  histories: KeyHistories,
  topic: AnyTopic,
  options: ReadOptions<unknown>,
): AnyRecords {
  const plan = planOf(topic, options)
  const { key, from = 'earliest', until = 'latest', resume, partitions } = options
  expectKeyed('read() with key', topic)
  // A missing parameter of a request must not return the records of every key.
  if (key == null) throw new UserError(`the key of read() must not be ${key}`)
  if (from !== 'earliest' || until !== 'latest' || (resume ?? partitions) !== undefined) {
    const text = "read() with key returns the key's whole history"
    throw new UserError(`${text}, so it takes no from, until, resume or partitions`)
  }
  yield* histories.read(topic, await viewOf(deps, topic), key, plan)
}

async function* readAll(
  deps: ConsumerDeps,
  topic: AnyTopic,
  options: ReadOptions<unknown>,
  progress: Progress,
): AnyRecords {
  const plan = planOf(topic, options)
  const { until, partitions, resume } = options
  const from = offsetSpecOf('from', options.from ?? 'earliest')
  const resumed = resume === undefined ? undefined : parsePosition(resume)
  const first = from === 'latest' ? { timeMs: Math.floor(deps.cluster.clock.nowMs()) } : from
  const places: ReadPosition['places'][number][] = [...(resumed?.places ?? [])]
  const offsets: number[] = []
  const reading = new Reading(deps, topic.name, {
    ...plan,
    partitions:
      partitions &&
      [...new Set(list('partitions', partitions))].map((one) => between('a partition', one, 0)),
    from: resumed === undefined ? from : ADDED,
    resumed: resumed?.places,
    until: until === undefined ? undefined : offsetSpecOf('until', until),
    onTopic(view) {
      if (resumed !== undefined) checkPosition(resumed, view)
      else places.push(...view.partitions.map(() => first))
      progress.position = () => {
        const length = Math.max(places.length, offsets.length)
        const placeOf = (_: unknown, at: number) =>
          offsets[at] === undefined ? (places[at] ?? ADDED) : { offset: offsets[at] }
        return printPosition({ topicId: view.id, places: Array.from({ length }, placeOf) })
      }
    },
  })
  const { subscription } = reading
  const notePositions = () => {
    for (const { partition, position, fromOffset } of subscription.claims) {
      if (position !== undefined) offsets[partition] = Math.max(position, fromOffset)
    }
  }
  const mayWait = mayWaitFor(topic)
  for await (const records of reading.batches(notePositions)) {
    for (const record of records) {
      if (subscription.isClosing) break
      const ready = mayWait
        ? await reading.whenReady(() => decoded(record, topic))
        : { value: decoded(record, topic) }
      if (ready === undefined) break
      offsets[record.partition] = record.offset + 1
      yield ready.value
    }
  }
}
