/** Broker settings for the object store, tiered storage and backups. */
import {
  bool,
  CLUSTER,
  double,
  FIXED,
  LONG_MAX,
  long,
  password,
  type Setting,
  text,
} from '../definition.ts'
import { atLeast, between, httpUrl } from '../validators.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const FIXED_RETRIES = 'the delays between requests to the object store are fixed.'

/** These have the names of Aiven's plug-in for Kafka, where it has the setting. */
const STORE_SETTINGS: readonly Setting[] = [
  text('rsm.config.key.prefix', '', null, FIXED).is(
    'The prefix of all keys in the object store, such as `odradek/`.',
  ),
  text('rsm.config.storage.root', null, null, FIXED).is(
    'A directory to use as the object store. Every node must mount the same one.',
  ),
  text('rsm.config.storage.s3.bucket.name', null, null, FIXED).is(
    'The S3 bucket to use as the object store.',
  ),
  text('rsm.config.storage.s3.region', null, null, FIXED).is(
    'The region of the bucket. If not set, it is `AWS_REGION`, `AWS_DEFAULT_REGION` or ' +
      '`us-east-1`.',
  ),
  text('rsm.config.storage.s3.endpoint.url', null, httpUrl, FIXED).is(
    'The URL of an S3-compatible service. If not set, it is `AWS_ENDPOINT_URL_S3` or ' +
      '`AWS_ENDPOINT_URL`, and without those the service is AWS.',
  ),
  bool('rsm.config.storage.s3.path.style.access.enabled', null, null, FIXED).is(
    'Whether the bucket is named in the path instead of the host name. If not set, that is done ' +
      'with an endpoint URL, and for a bucket name that contains a dot.',
  ),
  text('rsm.config.storage.s3.sse.kms.key.id', null, null, FIXED).is(
    "The KMS key with which S3 encrypts new objects. If not set, the bucket's default applies.",
  ),
  bool('rsm.config.storage.aws.instance.profile.enable', false, null, FIXED).is(
    "Whether to ask EC2's metadata service for the credentials of the instance's role, if there " +
      'are no other credentials.',
  ),
  password('rsm.config.storage.aws.access.key.id', null, null, FIXED).is(
    'The access key ID. If neither this nor a credentials file is set, the credentials come ' +
      'from [the environment or a role](../operate/tiered-storage.md#credentials).',
  ),
  password('rsm.config.storage.aws.secret.access.key', null, null, FIXED).is(
    'The secret access key.',
  ),
  text('rsm.config.storage.aws.credentials.file', null, null, FIXED).is(
    'A file with `aws_access_key_id`, `aws_secret_access_key` and optionally ' +
      '`aws_session_token`. Changes take effect within five seconds.',
  ),
]

export const TIERED_SETTINGS: readonly Setting[] = [
  ...STORE_SETTINGS,
  long('backup.interval.ms', -1, between(1000, undefined, -1), CLUSTER).is(
    'How often the cluster takes a backup. -1 means only on request.',
  ),
  long('backup.retention.ms', 7 * DAY_MS, atLeast(-1), CLUSTER).is(
    'How long a backup is kept. The newest one is always kept. -1 means no limit.',
  ),
  long('remote.log.cache.bytes', 67_108_864, atLeast(1_048_576), FIXED).is(
    'The memory for records that were read from the object store.',
  ),
  long('remote.log.delete.delay.ms', DAY_MS, atLeast(1000), CLUSTER).is(
    'How long an object is kept once neither a topic nor a backup refers to it.',
  ),
  long('remote.log.manager.copy.max.bytes.per.second', LONG_MAX, atLeast(1), CLUSTER).is(
    'The rate at which each node may upload records, for tiered storage and for backups.',
  ),
  long('remote.log.manager.fetch.max.bytes.per.second', LONG_MAX, atLeast(1), CLUSTER).is(
    'The rate at which each node may download records, for consumers and for a restore.',
  ),
  long('remote.log.manager.task.interval.ms', 30_000, atLeast(1), FIXED).is(
    'How often a leader checks an idle tiered partition, and a node checks the object store. A ' +
      'shorter `log.retention.check.interval.ms` applies too.',
  ),
  bool('remote.log.storage.system.enable', false, null, FIXED).is(
    'Whether topics may use [tiered storage](../operate/tiered-storage.md).',
  ),
  long('remote.log.upload.interval.ms', HOUR_MS, atLeast(1), CLUSTER).is(
    'The longest time for which the records of a tiered partition wait for their upload.',
  ),
  long('remote.log.index.file.cache.ttl.ms', 900_000, atLeast(-1), FIXED).hasNoEffect(
    'the indexes of tiered records are cached in memory.',
    { isInternal: true },
  ),
  long('remote.log.manager.task.retry.backoff.max.ms', 30_000, atLeast(1), FIXED).hasNoEffect(
    FIXED_RETRIES,
    { isInternal: true },
  ),
  long('remote.log.manager.task.retry.backoff.ms', 500, atLeast(1), FIXED).hasNoEffect(
    FIXED_RETRIES,
    { isInternal: true },
  ),
  double('remote.log.manager.task.retry.jitter', 0.2, between(0, 0.5), FIXED).hasNoEffect(
    FIXED_RETRIES,
    { isInternal: true },
  ),
]
