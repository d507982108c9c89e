/** Settings that Kafka does not have. */

import { SLOW_THRESHOLD_MS } from '../../../base/timings.ts'
import { bool, CLUSTER, FIXED, int, long, password, type Setting, text } from '../definition.ts'
import {
  atLeast,
  hostAndPort,
  hostAndPortOrAuto,
  httpUrl,
  oneOf,
  oneOfAnyCase,
} from '../validators.ts'

export const OWN_SETTINGS: readonly Setting[] = [
  int('broker.slow.threshold.ms', SLOW_THRESHOLD_MS, atLeast(0), CLUSTER).is(
    'A node is [demoted](../operate/slow-nodes.md) if the delay of its disk, links or CPU ' +
      'exceeds this and is much longer than that of its peers. With 0, no node counts as slow.',
  ),
  text('cluster.id', null, null, FIXED).is(
    'The ID of a new cluster, as 22 base64url characters. If not set, the first controller ' +
      'generates one.',
  ),
  int('controlled.shutdown.max.wait.ms', 30_000, atLeast(0), FIXED).is(
    'The maximum time that a shutdown waits for leaderships to be handed over.',
  ),
  text('expected.rejections', '', null, CLUSTER).is(
    'A list of `CLIENT:CAUSE[:TOPIC]`, such as `backfill:producer_byte_rate`. These ' +
      '[rejections](findings.md#rejections) are intended, so no finding reports them.',
  ),
  text('http.address', '127.0.0.1:9644', hostAndPort, FIXED).is(
    'The address of the web console and the HTTP API, which also serves metrics and probes. An ' +
      'empty value disables HTTP.',
  ),
  text('http.changes', 'auto', oneOfAnyCase('auto', 'true', 'false'), FIXED).is(
    'Whether the web console and the HTTP API may change the cluster and produce records. ' +
      '`false` makes them read-only. For `auto`, see ' +
      '[HTTP access](../operate/http-access.md#anonymous-access).',
  ),
  text('http.hosts', '', null, FIXED).is(
    'A comma-separated list of host names under which the console and the HTTP API are served, ' +
      'in addition to localhost, IP addresses and the hosts of the listeners. Metrics and ' +
      'probes are served under any name.',
  ),
  text('http.monitoring.address', 'auto', hostAndPortOrAuto, FIXED).is(
    'An address that serves only [metrics and probes](../operate/monitor.md). `auto` uses port ' +
      '9644 on the hosts of the client listeners if `http.address` is not set, and no address ' +
      'if it is. An empty value disables it.',
  ),
  text('http.records', 'auto', oneOfAnyCase('auto', 'true', 'false'), FIXED).is(
    'Whether the web console and the HTTP API show the keys, values and headers of records. ' +
      'For `auto`, see [HTTP access](../operate/http-access.md#anonymous-access).',
  ),
  password('http.schema.registry.url', null, null, FIXED).is(
    'The URL of another Confluent-compatible schema registry, which the console and the HTTP ' +
      'API then use instead of the built-in one. It may contain `USER:PASSWORD@`.',
  ),
  text('http.schemas.directory', null, null, FIXED).is(
    'A directory of schemas with which the HTTP API decodes records. The files are named ' +
      '`TOPIC-key` or `TOPIC-value`, with the extension `.avsc` or `.proto`.',
  ),
  int('http.session.idle.ms', 1_800_000, atLeast(1000), FIXED).is(
    'The time without requests after which a session of the web console ends.',
  ),
  text('http.tls', 'auto', oneOf('auto', 'none', 'node', 'proxy'), FIXED).is(
    'Where TLS ends for `http.address`. With `node`, the port serves HTTPS with the ' +
      'certificate in `ssl.keystore.*`. `proxy` declares that all requests come through a ' +
      'proxy that provides TLS. `auto` means `node` if HTTP needs a login and there is a keystore.',
  ),
  int('log.scrub.bytes.per.second', 1_048_576, atLeast(0), CLUSTER).is(
    'The rate at which the scrubber reads segments in the background, to detect corruption ' +
      'while another replica can still repair it. If this is not set, a node with more than ' +
      '600 GB reads faster, so that a pass takes a week. 0 disables the scrubber.',
  ),
  long('client.state.max.bytes', -1, atLeast(-1), CLUSTER).is(
    'The memory that a node may use for partitions, segments, producers, groups, transactional ' +
      'IDs and metadata. Near this limit, new state is rejected. -1 derives it from the heap.',
  ),
  int('producer.id.expiration.min.ms', 600_000, atLeast(1), CLUSTER).is(
    'How long an idle producer is kept even if producers take a third of the memory budget. ' +
      'At the value of producer.id.expiration.ms, no producer is forgotten early.',
  ),
  bool('log.journal.enable', true, null, FIXED).is(
    'Make small appends durable through one write-ahead journal per log directory, so that a ' +
      'single fsync covers all partitions. If false, every partition fsyncs its own segment, ' +
      'which is equally durable but slow with many partitions.',
  ),
  int('log.scrub.interval.ms', 3_600_000, atLeast(1), CLUSTER).is(
    'The time between two scrubs of the same segment. A newly rolled segment is scrubbed ' +
      'immediately.',
  ),
  text('metrics.partition.level', 'auto', oneOf('auto', 'none', 'topic', 'partition'), FIXED).is(
    'The granularity of partition metrics. `auto` exports one series per partition while the ' +
      'node has at most 2,000 partitions, and one per topic above that.',
  ),
  password('telemetry.otlp.endpoint', null, httpUrl, FIXED).is(
    'The OTLP/HTTP URL to which [client metrics](../operate/monitor.md#client-metrics) are ' +
      'forwarded. It ' +
      'may contain `USER:PASSWORD@`. If not set, clients are not asked for metrics.',
  ),
  int('offsets.table.min.bytes', 16_777_216, atLeast(-1), FIXED).is(
    'The size at which a partition of `__consumer_offsets` also keeps its latest records in a ' +
      'table under `state/`, which speeds up coordinator failover. -1 disables these tables.',
  ),
  int('delegation.token.max.count', 10_000, atLeast(1), FIXED).is(
    'The maximum number of unexpired delegation tokens in the cluster.',
  ),
  int('delegation.token.max.count.per.owner', 1000, atLeast(1), FIXED).is(
    'The maximum number of unexpired delegation tokens that one user can own.',
  ),
  text('schema.registry.address', '', hostAndPort, FIXED).is(
    'The address at which this node serves the REST API of the ' +
      '[schema registry](../operate/schema-registry.md). `http.tls` applies to ' +
      'it too. An empty value disables it.',
  ),
  text('schema.registry.advertised.url', '', null, FIXED).is(
    "The URL at which commands reach this node's schema registry, for example through a proxy. " +
      'Every client may read it. By default, it follows from `schema.registry.address`.',
  ),
  int('schema.registry.max.bytes', 268_435_456, atLeast(1), CLUSTER).is(
    'The approximate size of all schemas at which the registry rejects new ones. Each node that ' +
      'uses the registry keeps them in memory.',
  ),
  int('schema.registry.topic.replication.factor', 3, atLeast(1), FIXED).is(
    'The replication factor with which `__schema_registry` is created, capped at the number of ' +
      'nodes.',
  ),
  int('schema.registry.topic.segment.bytes', 16_777_216, atLeast(1_048_576), FIXED).is(
    'The segment size with which `__schema_registry` is created.',
  ),
  text('secrets.key.file', null, null, FIXED).is(
    'A file with the keys that encrypt secrets in the metadata log; see ' +
      '[security](../operate/security.md).',
  ),
]
