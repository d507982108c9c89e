/** Broker settings for nodes, controllers and the metadata quorum. */

import { HEARTBEAT_MS, SESSION_MS } from '../../../base/timings.ts'
import { FIXED, int, LONG_MAX, list, long, type Setting, text } from '../definition.ts'
import { anyList, atLeast, listOf } from '../validators.ts'

export const CLUSTER_SETTINGS: readonly Setting[] = [
  int('broker.heartbeat.interval.ms', HEARTBEAT_MS, atLeast(10), FIXED).is(
    "The interval between a broker's heartbeats to the controller.",
    { kafkaDefault: '2000' },
  ),
  int('broker.id', -1, null, FIXED).is(
    'A legacy name for `node.id`. If both are set, they must be equal.',
  ),
  text('broker.rack', null, null, FIXED).is(
    'The rack of this node. The replicas of a partition are spread across racks.',
  ),
  int('broker.session.timeout.ms', SESSION_MS, atLeast(50), FIXED).is(
    'How long a broker can go without a heartbeat before it is fenced. A fenced broker leads ' +
      'no partitions.',
    { kafkaDefault: '9000' },
  ),
  long('controller.performance.always.log.threshold.ms', 2000, atLeast(0), FIXED).hasNoEffect(
    'controller performance is reported through metrics.',
    { isInternal: true },
  ),
  long('controller.performance.sample.period.ms', 60_000, atLeast(100), FIXED).hasNoEffect(
    'controller performance is reported through metrics.',
    { isInternal: true },
  ),
  list('controller.quorum.voters', '', anyList('null', 'duplicates'), FIXED).is(
    'The voters of the metadata quorum, as a comma-separated list of id@host:port. If not ' +
      'set, this node is the only voter.',
  ),
  int('initial.broker.registration.timeout.ms', 60_000, null, FIXED).is(
    'How long a starting broker tries to register with the controller before it exits.',
  ),
  long('internal.metadata.delete.delay.millis', 60_000, null, FIXED).hasNoEffect(
    'the metadata log has a fixed segment size and is trimmed after snapshots.',
    { isInternal: true },
  ),
  int('internal.metadata.log.segment.bytes', null, null, FIXED).hasNoEffect(
    'the metadata log has a fixed segment size and is trimmed after snapshots.',
    { isInternal: true },
  ),
  int('internal.metadata.max.batch.size.in.bytes', 8_388_608, null, FIXED).hasNoEffect(
    'the controller sizes metadata batches itself.',
    { isInternal: true },
  ),
  text('metadata.log.dir', null, null, FIXED).is(
    'The directory of the metadata log. Defaults to the first directory in `log.dirs`.',
  ),
  long('metadata.log.max.record.bytes.between.snapshots', 20_971_520, atLeast(1), FIXED).is(
    'The number of bytes written to the metadata log between two snapshots.',
  ),
  int('node.id', null, atLeast(0), FIXED).is(
    'The ID of this node. It must be unique in the cluster and must never change.',
  ),
  list(
    'process.roles',
    'broker,controller',
    listOf(['broker', 'controller'], 'null', 'empty', 'duplicates'),
    FIXED,
  ).is(
    'The roles of this node. A `broker` serves clients, and a `controller` is a voter in the ' +
      'metadata quorum.',
    { kafkaDefault: null },
  ),
  long('server.max.startup.time.ms', LONG_MAX, atLeast(0), FIXED).hasNoEffect(
    'startup timeouts are left to the process supervisor.',
    { isInternal: true },
  ),
]
