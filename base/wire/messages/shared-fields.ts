/** The structures that the messages of several APIs have in common. */
import {
  array,
  bool,
  type Infer,
  int8,
  int32,
  int64,
  nullableString,
  string,
  struct,
  uuid,
} from '../schema.ts'

/** The address of a leader that a response names (KIP-951). */
export const nodeEndpoint = {
  nodeId: int32(),
  host: string(),
  port: int32(),
  rack: nullableString({ default: null }),
}

/** The acknowledgement of a range of offsets, in ShareFetch and ShareAcknowledge. */
export const acknowledgementBatch = struct({
  firstOffset: int64(),
  lastOffset: int64(),
  /** One type for the whole batch, or one for each offset. */
  acknowledgeTypes: array(int8()),
  /** Odradek's own: the wait after a release, or -1 for the group's backoff. */
  releaseDelayMs: int32({ tag: 10_000, default: -1 }),
  /** Odradek's own: a release after which the delivery does not count. */
  isPostponed: bool({ tag: 10_001, default: false }),
  /** Odradek's own: a release of those records in the range that the member holds, if any. */
  isDisowned: bool({ tag: 10_002, default: false }),
  /** Odradek's own: accepts failed records whose dead letters the member has written. */
  isFailed: bool({ tag: 10_003, default: false }),
})

export type AcknowledgementBatch = Infer<typeof acknowledgementBatch>

/**
 * An extension of Odradek. Kafka's protocol resets offsets and aborts transactions with the
 * requests of consumers and producers, so an admin client sets this flag for the timeline.
 */
export const isAdministrative = bool({ tag: 10_000, default: false })

/** Odradek's own, with `keepsLocks`: the cancelled jobs whose locks the member holds. */
export const cancelledJobs = array(
  { topicId: uuid(), partition: int32(), offsets: array(int64()) },
  { tag: 10_001 },
)

export type CancelledJobs = Infer<typeof cancelledJobs>
