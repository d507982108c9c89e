/** Broker settings for groups that use the consumer protocol (KIP-848). */
import { CLUSTER, FIXED, int, list, type Setting, text } from '../definition.ts'
import { anyList, atLeast, listOf, oneOfAnyCase } from '../validators.ts'

const bound = (name: string, value: number, least: number) => {
  const [, , limit, ...setting] = name.split('.')
  return int(name, value, atLeast(least), FIXED).is(
    `The ${limit}imum value of the group setting \`consumer.${setting.join('.')}\`.`,
  )
}

export const CONSUMER_GROUPS_SETTINGS: readonly Setting[] = [
  int('group.consumer.assignment.interval.ms', 1000, atLeast(0), CLUSTER).is(
    'The minimum time between two runs of the assignor of a consumer group.',
  ),
  list(
    'group.consumer.assignors',
    'uniform,range',
    anyList('null', 'empty', 'duplicates'),
    FIXED,
  ).is(
    'The assignors that consumer groups can use, out of `uniform` and `range`. The first is the ' +
      'default. Custom assignor classes are ignored.',
  ),
  int('group.consumer.heartbeat.interval.ms', 5000, atLeast(1), FIXED).is(
    'The heartbeat interval of the members of a stable consumer group.',
  ),
  bound('group.consumer.max.assignment.interval.ms', 15_000, 0),
  bound('group.consumer.max.heartbeat.interval.ms', 15_000, 1),
  bound('group.consumer.max.session.timeout.ms', 60_000, 1),
  int('group.consumer.max.size', 2_147_483_647, atLeast(1), FIXED).is(
    'The maximum number of members in a consumer group.',
  ),
  text(
    'group.consumer.migration.policy',
    'bidirectional',
    oneOfAnyCase('DISABLED', 'DOWNGRADE', 'UPGRADE', 'BIDIRECTIONAL'),
    FIXED,
  ).is(
    'Whether a classic group with members can become a consumer group (`upgrade`), and a ' +
      'consumer group with members a classic group (`downgrade`).',
  ),
  bound('group.consumer.min.assignment.interval.ms', 0, 0),
  bound('group.consumer.min.heartbeat.interval.ms', 5000, 1),
  bound('group.consumer.min.session.timeout.ms', 45_000, 1),
  int('group.consumer.regex.refresh.interval.ms', 600_000, atLeast(10_000), FIXED).is(
    'How often a subscription pattern is matched against all topics, even if none has changed.',
    { isInternal: true },
  ),
  int('group.consumer.session.timeout.ms', 45_000, atLeast(1), FIXED).is(
    'How long a member of a consumer group can go without a heartbeat before it is removed.',
  ),
  list(
    'group.coordinator.rebalance.protocols',
    'classic,consumer,streams',
    listOf(['consumer', 'classic', 'share', 'streams'], 'null', 'empty', 'duplicates'),
    FIXED,
  ).is('Omitting `consumer` disables the consumer protocol. The other values have no effect.'),
]
