/** Checks that the topics of a task put equal keys in the same partition. */
import { UserError } from '../../../base/errors.ts'
import { encodeText } from '../../client/topics/codec.ts'
import type { Input } from './input.ts'

/** Samples an input's current record. Throws UserError if its key belongs elsewhere in a topic. */
export function checkCoPartitioning(input: Input, all: readonly Input[], count: number): void {
  const key = input.record.keyBytes
  if (key === null) return
  if (count > 1) checkWindows(input)
  if (count > 1 || input.nodes[0]!.source!.handler !== undefined) checkCodecs(input, key)
  input.rules.sample(key, input.index, count)
  if (input.isOwn) return
  const other = all.find((one) => !one.isOwn && !one.rules.agreesWith(input.rules))
  if (other === undefined) return
  const [one, two] = [other, input].map(({ topic, rules }) => {
    return `${topic} (${rules.name ?? 'custom'})`
  })
  throw new UserError(
    `topics ${one} and ${two} use different partitioners, so they are not co-partitioned; ` +
      'repartition one with keyBy, or set partitioner=murmur2_random in its producer',
  )
}

function checkWindows({ plan, topic }: Input): void {
  const other = plan.sameKeys.find(({ hasOtherWindows }) => hasOtherWindows)
  if (other === undefined) return
  throw new UserError(
    `topics ${topic} and ${other.name} are not co-partitioned, because the results of a window ` +
      'stay in the partition of their key without the window; repartition them with keyBy',
  )
}

function checkCodecs({ plan, topic }: Input, bytes: Buffer): void {
  const own = plan.nodes[0]!.source!.topic.key!
  const other = plan.sameKeys.find(({ key: codec, hasOtherWindows }) => {
    if (hasOtherWindows) return false
    try {
      const key = own.decode(bytes)
      return encodeText(codec, key) !== encodeText(own, key)
    } catch {
      // The record fails later, or the other topic cannot have its key.
      return false
    }
  })
  if (other === undefined) return
  throw new UserError(
    `topics ${topic} (${own.name}) and ${other.name} (${other.key.name}) encode the same key ` +
      'differently, so they are not co-partitioned; give both the same key codec, or repartition ' +
      'one with keyBy',
  )
}
