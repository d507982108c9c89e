/**
 * Kafka broker settings that are accepted but have no effect, grouped by reason. Each row gives the
 * name, type, default (`-` for none), update mode and valid values, and ends in `internal` if
 * DescribeConfigs hides the setting. A backslash continues a row on the next line.
 */
import { assert } from '../../../base/assert.ts'
import type { Validator } from '../definition.ts'
import { defineAs, type Mode, type Setting, type SettingType } from '../definition.ts'
import { anyList, atLeast, between, nonEmptyText, oneOf, oneOfAnyCase } from '../validators.ts'

const TABLE = `
records that arrive during an fsync are batched into the next one.
  controller.quorum.append.linger.ms int 25 fixed >=0

voters are listed in controller.quorum.voters.
  controller.quorum.auto.join.enable boolean false fixed
  controller.quorum.bootstrap.servers list "" fixed each-once

pre-vote keeps elections from disrupting each other.
  controller.quorum.election.backoff.max.ms int 1000 fixed >=0

the election timeout is fixed at 1 to 1.5 s.
  controller.quorum.election.timeout.ms int 1000 fixed >=0

the quorum leader pushes metadata to its followers.
  controller.quorum.fetch.max.bytes int 1048576 fixed >=1
  controller.quorum.fetch.snapshot.max.bytes int 1048576 fixed >=1
  controller.quorum.fetch.timeout.ms int 2000 fixed >=0

quorum messages use long-lived gRPC streams.
  controller.quorum.request.timeout.ms int 2000 fixed >=0
  controller.quorum.retry.backoff.ms int 20 fixed >=0

replication rates are not measured in windows.
  alter.log.dirs.replication.quota.window.num int 11 fixed >=1
  alter.log.dirs.replication.quota.window.size.seconds int 1 fixed >=1
  replication.quota.window.num int 11 fixed >=1
  replication.quota.window.size.seconds int 1 fixed >=1

nodes use long-lived gRPC streams to reach the controller.
  controller.socket.timeout.ms int 30000 fixed

snapshots are triggered by size, not by time.
  metadata.log.max.snapshot.interval.ms long 3600000 fixed >=0

the metadata log has a fixed segment size and is trimmed after snapshots.
  metadata.log.segment.bytes int 1073741824 fixed >=8388608
  metadata.log.segment.ms long 604800000 fixed
  metadata.max.retention.bytes long 104857600 fixed
  metadata.max.retention.ms long 604800000 fixed

the quorum uses heartbeats instead of no-op records when it is idle.
  metadata.max.idle.interval.ms int 500 fixed >=0

a coordinator batches the records of one event loop turn.
  group.coordinator.append.linger.ms int -1 fixed >=-1

a node does this work on its one event loop.
  group.coordinator.background.threads int 2 fixed >=1
  group.coordinator.threads int 4 fixed >=1
  share.coordinator.threads int 1 fixed >=1
  group.consumer.assignor.offload.enable boolean true cluster internal
  group.share.assignor.offload.enable boolean true cluster internal
  log.cleaner.threads int 1 cluster >=0
  num.recovery.threads.per.data.dir int 2 cluster >=1
  background.threads int 10 cluster >=1
  num.replica.alter.log.dirs.threads int - fixed
  num.replica.fetchers int 1 cluster >=1

a coordinator sizes its write buffer itself.
  group.coordinator.cached.buffer.max.bytes int 1048588 cluster >=524288

share groups have one built-in assignor.
  group.share.assignors list simple fixed

the share coordinator writes one uncompressed batch per event loop iteration.
  share.coordinator.append.linger.ms int -1 fixed >=-1
  share.coordinator.cached.buffer.max.bytes int 1048588 cluster >=524288
  share.coordinator.load.buffer.size int 5242880 fixed >=1
  share.coordinator.state.topic.compression.codec int 0 fixed

streams groups are not supported.
  group.streams.acceptable.recovery.lag long 10000 fixed >=0 internal
  group.streams.assignment.interval.ms int 1000 cluster >=0
  group.streams.assignor.offload.enable boolean true cluster internal
  group.streams.assignors list sticky fixed
  group.streams.heartbeat.interval.ms int 5000 fixed >=1
  group.streams.initial.rebalance.delay.ms int 3000 fixed >=0
  group.streams.max.assignment.interval.ms int 15000 fixed >=0
  group.streams.max.heartbeat.interval.ms int 15000 fixed >=1
  group.streams.max.session.timeout.ms int 60000 fixed >=1
  group.streams.max.size int 2147483647 fixed >=1
  group.streams.max.standby.replicas int 2 fixed >=0
  group.streams.max.warmup.replicas int 20 fixed >=0 internal
  group.streams.min.assignment.interval.ms int 0 fixed >=0
  group.streams.min.heartbeat.interval.ms int 5000 fixed >=1
  group.streams.min.session.timeout.ms int 45000 fixed >=1
  group.streams.min.task.offset.interval.ms int 15000 fixed >=1 internal
  group.streams.num.standby.replicas int 0 fixed >=0
  group.streams.num.warmup.replicas int 2 fixed >=0 internal
  group.streams.rack.aware.assignment.tags list "" fixed
  group.streams.session.timeout.ms int 45000 fixed >=1
  group.streams.task.offset.interval.ms int 60000 fixed >=1 internal
  group.streams.topology.description.plugin.class class - fixed

a coordinator sizes its read buffers itself.
  offsets.load.buffer.size int 5242880 fixed >=1

coordinators write batches without compression.
  offsets.topic.compression.codec int 0 fixed

batches are recompressed at the codec's default level.
  compression.gzip.level int -1 cluster
  compression.lz4.level int 9 cluster 1..17
  compression.zstd.level int 3 cluster -131072..22

a new replica is always placed by free space.
  cordoned.log.dirs list "" broker

the key map sizes itself, up to log.cleaner.dedupe.buffer.size.
  log.cleaner.io.buffer.load.factor double 0.9 cluster

the log cleaner sizes its buffers itself.
  log.cleaner.io.buffer.size int 524288 cluster >=0

compaction already runs at a lower priority than other work.
  log.cleaner.io.max.bytes.per.second double 1.7976931348623157E308 cluster

a replica whose disk fails is reported to the controller immediately.
  log.dir.failure.timeout.ms long 30000 fixed >=1

this task runs as part of periodic log maintenance.
  log.flush.offset.checkpoint.interval.ms int 60000 fixed >=0
  log.flush.start.offset.checkpoint.interval.ms int 60000 fixed >=0
  replica.high.watermark.checkpoint.interval.ms long 5000 fixed

tiered storage is built in, and manages its own threads, caches and metadata.
  remote.fetch.max.wait.ms int 500 cluster >=1
  remote.list.offsets.request.timeout.ms long 30000 cluster >=1
  remote.log.index.file.cache.total.size.bytes long 1073741824 cluster >=1
  remote.log.manager.copier.thread.pool.size int 10 cluster >=1
  remote.log.manager.copy.quota.window.num int 11 fixed >=1
  remote.log.manager.copy.quota.window.size.seconds int 1 fixed >=1
  remote.log.manager.expiration.thread.pool.size int 10 cluster >=1
  remote.log.manager.fetch.quota.window.num int 11 fixed >=1
  remote.log.manager.fetch.quota.window.size.seconds int 1 fixed >=1
  remote.log.manager.follower.thread.pool.size int 2 cluster >=1
  remote.log.manager.thread.pool.size int 2 fixed >=1
  remote.log.metadata.custom.metadata.max.bytes int 128 fixed >=0
  remote.log.metadata.manager.class.name string \
org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager \
fixed not-empty
  remote.log.metadata.manager.class.path string - fixed
  remote.log.metadata.manager.impl.prefix string rlmm.config. fixed not-empty
  remote.log.metadata.manager.listener.name string - fixed not-empty
  remote.log.reader.max.pending.tasks int 100 fixed >=1
  remote.log.reader.threads int 10 cluster >=1
  remote.log.storage.manager.class.name string - fixed not-empty
  remote.log.storage.manager.class.path string - fixed
  remote.log.storage.manager.impl.prefix string rsm.config. fixed not-empty
  follower.fetch.last.tiered.offset.enable boolean false cluster

each listener starts as soon as the node can serve it.
  early.start.listeners list - fixed

traffic between nodes uses the controller listener.
  inter.broker.listener.name string - fixed
  security.inter.broker.protocol string PLAINTEXT fixed

queued requests are limited per connection.
  queued.max.requests int 500 fixed >=1

requests between nodes have built-in deadlines.
  request.timeout.ms int 30000 fixed

connections between nodes have fixed timeouts.
  socket.connection.setup.timeout.max.ms long 30000 fixed
  socket.connection.setup.timeout.ms long 10000 fixed

the listen backlog is not configurable.
  socket.listen.backlog.size int 50 fixed >=1

the operating system sizes socket buffers.
  socket.receive.buffer.bytes int 102400 fixed
  socket.send.buffer.bytes int 102400 fixed

Java classes cannot be loaded.
  client.quota.callback.class class - fixed
  principal.builder.class class \
org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder broker
  group.share.dlq.manager.class.name string \
org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager fixed internal
  security.providers string - fixed
  alter.config.policy.class.name class - fixed
  create.topic.policy.class.name class - fixed

users are stored in the metadata log, and nodes authenticate each other with certificates.
  sasl.client.callback.handler.class class - fixed
  sasl.mechanism.controller.protocol string GSSAPI fixed
  sasl.mechanism.inter.broker.protocol string GSSAPI broker
  sasl.server.callback.handler.class class - fixed
  sasl.server.max.receive.size int 524288 fixed

Kerberos is not supported.
  sasl.kerberos.kinit.cmd string /usr/bin/kinit broker
  sasl.kerberos.min.time.before.relogin long 60000 broker
  sasl.kerberos.principal.to.local.rules list DEFAULT broker each-once
  sasl.kerberos.service.name string - broker
  sasl.kerberos.ticket.renew.jitter double 0.05 broker
  sasl.kerberos.ticket.renew.window.factor double 0.8 broker

JAAS login modules are not used.
  sasl.login.callback.handler.class class - fixed
  sasl.login.class class - fixed
  sasl.login.connect.timeout.ms int - fixed
  sasl.login.read.timeout.ms int - fixed
  sasl.login.refresh.buffer.seconds short 300 broker
  sasl.login.refresh.min.period.seconds short 60 broker
  sasl.login.refresh.window.factor double 0.8 broker
  sasl.login.refresh.window.jitter double 0.05 broker
  sasl.login.retry.backoff.max.ms long 10000 fixed
  sasl.login.retry.backoff.ms long 100 fixed

the issuer and the audience of a token are always verified.
  sasl.oauthbearer.allow.unverified.audience boolean false fixed
  sasl.oauthbearer.allow.unverified.issuer boolean false fixed

a node only validates OAuth tokens and never requests them.
  sasl.oauthbearer.assertion.algorithm string RS256 fixed
  sasl.oauthbearer.assertion.claim.aud string - fixed
  sasl.oauthbearer.assertion.claim.exp.seconds int 300 fixed 0..86400
  sasl.oauthbearer.assertion.claim.iss string - fixed
  sasl.oauthbearer.assertion.claim.jti.include boolean false fixed
  sasl.oauthbearer.assertion.claim.nbf.seconds int 60 fixed 0..3600
  sasl.oauthbearer.assertion.claim.sub string - fixed
  sasl.oauthbearer.assertion.file string - fixed
  sasl.oauthbearer.assertion.private.key.file string - fixed
  sasl.oauthbearer.assertion.private.key.passphrase password - fixed
  sasl.oauthbearer.assertion.template.file string - fixed
  sasl.oauthbearer.client.credentials.client.id string - fixed
  sasl.oauthbearer.client.credentials.client.secret password - fixed
  sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms long 10000 fixed
  sasl.oauthbearer.jwks.endpoint.retry.backoff.ms long 100 fixed
  sasl.oauthbearer.jwt.retriever.class class \
org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever fixed
  sasl.oauthbearer.jwt.validator.class class \
org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator fixed
  sasl.oauthbearer.scope string - fixed
  sasl.oauthbearer.scope.claim.name string scope fixed
  sasl.oauthbearer.token.endpoint.url string - fixed

TLS is provided by Node.js, not by Java security providers.
  ssl.allow.dn.changes boolean false fixed
  ssl.allow.san.changes boolean false fixed
  ssl.endpoint.identification.algorithm string https broker
  ssl.engine.factory.class class - broker
  ssl.keymanager.algorithm string SunX509 broker
  ssl.protocol string TLSv1.3 broker
  ssl.provider string - broker
  ssl.secure.random.implementation string - broker
  ssl.trustmanager.algorithm string PKIX broker

config providers are not supported, and a placeholder in a security setting is an error.
  config.providers list "" cluster each-once

delayed requests are not kept in a purgatory that needs purging.
  delete.records.purgatory.purge.interval.requests int 1 fixed
  fetch.purgatory.purge.interval.requests int 1000 fixed
  producer.purgatory.purge.interval.requests int 1000 fixed
  share.fetch.purgatory.purge.interval.requests int 1000 fixed

metrics are read from /metrics on the HTTP address.
  kafka.metrics.polling.interval.secs int 10 fixed >=1
  kafka.metrics.reporters list "" fixed each-once
  metric.reporters list org.apache.kafka.common.metrics.JmxReporter cluster each-once
  metrics.num.samples int 2 fixed >=1
  metrics.recording.level string INFO fixed
  metrics.sample.window.ms long 30000 fixed >=1

the limit is fixed at 2,000 partitions per response.
  max.request.partition.size.limit int 2000 fixed >=1

a leader pushes records to its followers as they arrive.
  replica.fetch.backoff.ms int 1000 fixed >=0
  replica.fetch.max.bytes int 1048576 fixed >=0
  replica.fetch.min.bytes int 1 fixed
  replica.fetch.response.max.bytes int 10485760 fixed >=0
  replica.fetch.wait.max.ms int 500 fixed

replication has its own flow control.
  replica.socket.receive.buffer.bytes int 65536 fixed

replication uses long-lived streams with fixed timeouts.
  replica.socket.timeout.ms int 30000 fixed
`

/** Validators for settings whose valid values cannot be expressed in the table. */
const CHECKS: Readonly<Record<string, Validator>> = {
  'group.share.assignors': anyList('null', 'empty', 'duplicates'),
  'compression.gzip.level': between(1, 9, -1),
  'cordoned.log.dirs': anyList('duplicates'),
  'early.start.listeners': anyList('duplicates'),
  'security.inter.broker.protocol': oneOf('PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'),
  'sasl.oauthbearer.assertion.algorithm': oneOfAnyCase('ES256', 'RS256'),
}

const MODES: Readonly<Record<string, Mode>> = {
  fixed: 'read-only',
  broker: 'per-broker',
  cluster: 'cluster-wide',
}

function checkOf(name: string, words: string | undefined): Validator | null {
  if (words === undefined) return CHECKS[name] ?? null
  if (words === 'each-once') return anyList('null', 'duplicates')
  if (words === 'not-empty') return nonEmptyText
  if (words.startsWith('>=')) return atLeast(Number(words.slice(2)))
  const [least, most] = words.split('..').map(Number)
  assert(least !== undefined && most !== undefined, 'a range has a lower and an upper bound')
  return between(least, most)
}

function settingOf(line: string, reason: string): Setting {
  const [name, type, value, mode, words] = line
    .trim()
    .replace(/ internal$/, '')
    .split(' ')
  const defaultText = value === '-' ? null : value === '""' ? '' : value!
  return defineAs(
    type!.toUpperCase() as SettingType,
    name!,
    defaultText,
    checkOf(name!, words),
    MODES[mode!]!,
  ).hasNoEffect(reason, line.endsWith(' internal') ? { isInternal: true } : {})
}

function readTable(): Setting[] {
  const settings: Setting[] = []
  let reason = ''
  for (const line of TABLE.split('\n')) {
    if (line.startsWith('  ')) settings.push(settingOf(line, reason))
    else if (line !== '') reason = line
  }
  return settings
}

export const SETTINGS_WITHOUT_EFFECT: readonly Setting[] = readTable()
