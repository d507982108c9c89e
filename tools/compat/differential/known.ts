/** The intended differences from Kafka, with reasons. Entries that no longer occur are reported. */
import type { Difference } from './compare.ts'

export interface Known {
  readonly request: RegExp
  readonly path: RegExp
  /** Patterns for Kafka's value and ours. A missing pattern matches anything. */
  readonly kafka?: RegExp
  readonly ours?: RegExp
  readonly reason: string
}

export const KNOWN: readonly Known[] = [
  {
    request: /ApiVersions/,
    path: /^apiKeys\.1\d{3}$/,
    kafka: /^absent$/,
    reason: 'the APIs from key 1000 on, such as QueueJobs, are our own',
  },
  {
    request: /ApiVersions/,
    path: /^(apiKeys\.\d+|(supported|finalized)Features\.[a-z.]+)$/,
    ours: /^absent$/,
    reason: 'APIs that are not served, such as those of streams groups, are not advertised',
  },
  {
    request: /ApiVersions/,
    path: /^(supported|finalized)Features\.metadata\.version\./,
    ours: /^30$/,
    reason: 'a higher metadata.version would rule out a rollback, and clients do not need it',
  },
  {
    request: /(without end.*|all|users.*) \| (Alter|Describe)ClientQuotas/,
    path: /^entries\..*"entityName":"a"\}\]\](\.errorCode)?$/,
    kafka: /^(INVALID_REQUEST|absent)$/,
    reason: 'an infinite request_percentage is accepted, as in Kafka before 4.4',
  },
  {
    request: /(below null|odd isolation.*|wrong order|a tag twice|not UTF-8) \| (frame|Fetch)/,
    path: /^$/,
    ours: /^(closed|no response: closed)$/,
    reason: 'a protocol violation closes the connection',
  },
  {
    request: /(a sequence of nobody|producer-id-without-epoch) \| Produce/,
    path: /^(responses|nodeEndpoints)\./,
    reason: 'an unknown producer retries a batch that may have overtaken an earlier one',
  },
  {
    request: /bytes behind a produce \| frame/,
    path: /^$/,
    ours: /^closed$/,
    reason: 'trailing bytes in a Produce request may be records omitted by a wrong count',
  },
  {
    request: /CreateTopics|DescribeConfigs/,
    path: /\.configs\./,
    kafka: /^absent$/,
    // A whole setting, and not a field or a synonym of one that both have.
    ours: /^\{"name":"[^"]+","value":.*"readOnly":/,
    reason: 'settings that Kafka does not have or does not describe',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.(log\.dirs?|(advertised\.)?listeners|controller\.quorum\.voters)\./,
    reason: 'each server has its own directories and ports',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.(min\.insync\.replicas|broker\.(session|heartbeat)\.[a-z.]+)\./,
    reason: 'different defaults: min.insync.replicas is 2, and dead brokers are detected in 1.2 s',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.default\.replication\.factor\.synonyms/,
    reason: 'default.replication.factor is 3, capped at the number of nodes',
  },
  {
    request: /DescribeConfigs|CreateTopics/,
    path: /\.configs\.(log\.cleaner\.)?delete\.retention\.ms\./,
    kafka: /86400000/,
    reason: 'tombstones are kept for seven days by default',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.offsets\.retention\.minutes\./,
    kafka: /10080/,
    reason: 'offsets do not expire by age unless offsets.retention.minutes is set',
  },
  {
    request: /an added partition \| OffsetFetch/,
    path: /\.2\.committedOffset$/,
    kafka: /^-1$/,
    ours: /^0$/,
    reason: 'a group starts an added partition at its beginning',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.share\.isolation\.level\./,
    kafka: /read_uncommitted/,
    reason: 'share groups skip aborted records by default',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.(controller\.listener\.names|process\.roles)\.synonyms/,
    kafka: /^absent$/,
    reason: 'settings that Kafka requires have a default',
  },
  {
    request: /DescribeConfigs/,
    path: /\.configs\.(share\.coordinator\.state\.topic\.|listener\.security\.protocol\.map)/,
    reason: 'only Kafka was started with these settings',
  },
  {
    request: /^/,
    path: /[eE]rrorMessage$/,
    kafka: /^(null|"")$/,
    ours: /^words$/,
    reason: 'an error message where Kafka returns only the code',
  },
  {
    request: /(without a transaction|after the end) \| Produce/,
    path: /errorMessage$/,
    ours: /^null$/,
    reason: 'no error message for records outside a transaction: the code is enough',
  },
  {
    request: /no time \| CreateTopics/,
    path: /errorCode$/,
    kafka: /^REQUEST_TIMED_OUT$/,
    reason: 'a topic is created even with a zero timeout, which limits only the response',
  },
  {
    request: /ListConfigResources/,
    path: /\.2 v-t(#\d)?$/,
    kafka: /^absent$/,
    reason: 'the topics that were created with a zero timeout',
  },
  {
    request: /to validate \| CreateTopics/,
    path: /topicId$/,
    reason: 'no topic ID for a topic that is not created',
  },
  {
    request: /Metadata/,
    path: /auto\.errorCode$/,
    kafka: /^UNKNOWN_TOPIC_OR_PARTITION$/,
    ours: /^NONE$/,
    reason: 'a topic that Metadata auto-creates is in the same response, not only in the next',
  },
  {
    request: /by (an unknown )?(id|id and name|neither) \| Metadata/,
    path: /^(brokers\.1|clusterId|controllerId)$/,
    kafka: /^(absent|null|-1)$/,
    reason: 'before v12, topics requested by ID fail individually, and the others are returned',
  },
  {
    request: /(by neither \| Metadata|bad names \| DescribeTopicPartitions|unknown operation)/,
    path: /./,
    reason: 'invalid requests get a specific error where Kafka returns UNKNOWN_SERVER_ERROR',
  },
  {
    request: /null records \| Produce/,
    path: /^$/,
    kafka: /^no response: timeout$/,
    reason: 'null records are rejected, where Kafka never responds',
  },
  {
    request: /record-offset-delta-(one|negative) \| Produce/,
    path: /./,
    reason: 'records whose offsets contradict their batch are not stored',
  },
  {
    request: /batch: .* \| Produce/,
    path: /baseOffset$/,
    reason: 'later records have lower offsets, because those records were not stored',
  },
  {
    request: /larger than a segment \| Produce/,
    path: /errorCode$/,
    kafka: /^RECORD_LIST_TOO_LARGE$/,
    ours: /^NONE$/,
    reason: 'a batch that is larger than a segment gets one of its own',
  },
  {
    request: /\| Produce/,
    path: /logStartOffset$/,
    kafka: /^-1$/,
    ours: /^0$/,
    reason: 'an error response also includes the log start offset',
  },
  {
    request: /(first|nobody,) again \| Produce/,
    path: /logAppendTimeMs$/,
    reason: 'a duplicate batch gets the same response as the original',
  },
  {
    request: /an unknown broker.* \| .*AlterConfigs/,
    path: /errorCode$/,
    kafka: /^INVALID_REQUEST$/,
    ours: /^BROKER_ID_NOT_REGISTERED$/,
    reason: 'any broker accepts config changes for another existing broker',
  },
  {
    request: /a resource twice.* \| AlterConfigs/,
    path: /^$/,
    kafka: /^no response: timeout$/,
    reason: 'a duplicate resource is rejected, where Kafka never responds',
  },
  {
    request: /a logger.* \| IncrementalAlterConfigs/,
    path: /errorCode$/,
    reason: 'loggers have no levels of their own',
  },
  {
    request: /as an? .*follower \| Fetch/,
    path: /errorCode$/,
    ours: /^TOPIC_AUTHORIZATION_FAILED$/,
    reason: 'a fetcher on a client listener is never treated as a replica',
  },
  {
    request: /a partition twice \| Fetch/,
    path: /^responses\.f\.partitions\.0/,
    reason: 'without a fetch session, a partition is returned as often as it is requested',
  },
  {
    request: /Fetch$/,
    path: /abortedTransactions$/,
    kafka: /^\{\}$/,
    ours: /^null$/,
    reason: 'an error response has no list of aborted transactions',
  },
  {
    request: /no partitions \| (OffsetCommit|AlterReplicaLogDirs)/,
    path: /^(topics|results)\./,
    kafka: /^absent$/,
    reason: 'a topic without partitions is echoed in the response',
  },
  {
    request: /ApiVersions/,
    path: /^(finalizedFeatures\.kraft|(finalized|supported)Features\.odradek)\.version$/,
    kafka: /^absent$/,
    reason: 'voters can always be changed (kraft.version 1), and odradek.version is our feature',
  },
  {
    request: /join: a (blank member|negative timeout) \| ConsumerGroupHeartbeat/,
    path: /^errorCode$/,
    ours: /^INVALID_REQUEST$/,
    reason: 'a blank member ID and a negative rebalance timeout are rejected',
  },
  {
    request: /join: an empty subscription \| ConsumerGroupHeartbeat/,
    path: /^memberEpoch$/,
    reason: 'every new member bumps the group epoch, even one without a subscription',
  },
  {
    request: /static: join again \| ConsumerGroupHeartbeat/,
    path: /^errorCode$/,
    ours: /^NONE$/,
    reason: 'a static member may join again with its own member ID, as it does after being fenced',
  },
  {
    request: /ConsumerGroupHeartbeat/,
    path: /^heartbeatIntervalMs$/,
    kafka: /^5000$/,
    ours: /^[1-4]?\d{3}$/,
    reason: 'members send heartbeats sooner during a rebalance, and once after it',
  },
  {
    request: /a repeats its request \| ConsumerGroupHeartbeat/,
    path: /^assignment$/,
    kafka: /^null$/,
    reason: 'a member that has missed its new epoch gets its assignment again',
  },
  {
    request: /ConsumerGroupDescribe/,
    path: /\.subscribedTopicRegex$/,
    kafka: /^""$/,
    ours: /^null$/,
    reason: 'a member without a pattern is described with null, not with an empty pattern',
  },
  {
    request: /'' with epoch -1 \| OffsetFetch/,
    path: /\.errorCode$/,
    ours: /^NONE$/,
    reason: 'an empty member ID in OffsetFetch means no member, like null',
  },
]

export function knownOf(difference: Difference): Known | undefined {
  return KNOWN.find(
    ({ request, path, kafka = /^/, ours = /^/ }) =>
      request.test(difference.request) &&
      path.test(difference.path) &&
      kafka.test(difference.kafka) &&
      ours.test(difference.ours),
  )
}
