/** Implements `client.read`. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { ClientError } from '../errors.ts'
import { between, list, offsetSpecOf, oneOf } from '../options/values.ts'
import { isInTransactionOn } from '../produce/transactions.ts'
import { whenReady } from '../topics/codec.ts'
import { expectTopic, type Topic } from '../topics/topic.ts'
import type { ConsumerRecord, ReadOptions } from '../types.ts'
import { runningAttempt } from './attempt.ts'
import { decoded } from './decode.ts'
import type { ConsumerDeps } from './group-consumer.ts'
import { isolationOf } from './plan.ts'
import { recordBatches } from './record-batches.ts'
import { Subscription } from './subscription.ts'

const READ_OPTIONS: OptionNames<ReadOptions> = {
  from: true,
  until: true,
  partitions: true,
  isolation: true,
  skipGaps: true,
  signal: true,
}
const BATCH_RECORDS = 500

export async function* read<K, V>(
  { cluster, host, rack, adopt }: ConsumerDeps,
  topic: Topic<K, V>,
  options: ReadOptions,
): AsyncGenerator<ConsumerRecord<K, V>, void> {
  expectTopic('read()', topic)
  checkOptionNames('read()', options, READ_OPTIONS)
  const { from = 'earliest', until, partitions, signal } = options
  signal?.throwIfAborted()
  const isBounded = until !== undefined
  const isolation = isolationOf(options.isolation)
  if (until === 'latest' && isolation === 'committed' && isInTransactionOn(topic.name)) {
    throw new UserError(
      `read() would wait for its own transaction, which has sent to ${topic.name}; ` +
        'read before the first send, or after the transaction',
    )
  }
  const subscription = new Subscription(cluster.sibling(), {
    topics: [topic.name],
    partitions:
      partitions &&
      [...new Set(list('partitions', partitions))].map((one) => between('a partition', one, 0)),
    from: offsetSpecOf('from', from),
    until: isBounded ? offsetSpecOf('until', until) : undefined,
    isolation,
    skipGaps: oneOf('skipGaps', options.skipGaps ?? false, [true, false]),
    gapRemedy: 'pass { skipGaps: true }',
    rack,
    drainTimeoutMs: 0,
    outlastsOutages: true,
    log: host.log,
  })
  const abort = () => subscription.fail(signal!.reason)
  const close = () => {
    // An iteration that ends early must not look like one that has read everything.
    if (isBounded)
      subscription.fail(
        new ClientError('closed', `the client was closed while reading ${topic.name}`),
      )
    return subscription.close()
  }
  const mayWait = (topic.key?.decodeWithHeaders ?? topic.value.decodeWithHeaders) !== undefined
  const report = (reason: string) =>
    host.log(reason, { event: 'client.codec_waiting', topic: topic.name })
  // A handler's read continues for as long as the client waits for that handler.
  const drain = runningAttempt() === undefined ? close : async () => {}
  const leaveClient = adopt({ drain, close })
  signal?.addEventListener('abort', abort)
  try {
    for await (const records of recordBatches(subscription, {
      limit: () => BATCH_RECORDS,
      isBounded,
    })) {
      for (const record of records) {
        if (subscription.isClosing) break
        const decode = () =>
          decoded(record, topic as Topic<unknown, unknown>) as ConsumerRecord<K, V>
        const ready = mayWait
          ? await whenReady(decode, () => !subscription.isClosing, report)
          : { value: decode() }
        if (ready !== undefined) yield ready.value
      }
    }
  } finally {
    signal?.removeEventListener('abort', abort)
    leaveClient()
  }
}
