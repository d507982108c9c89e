/** Broker settings for quotas and client connections. */
import { CLUSTER, FIXED, int, type Setting, text } from '../definition.ts'
import { addressCounts, atLeast } from '../validators.ts'

const INT_MAX = 2_147_483_647

export const QUOTAS_SETTINGS: readonly Setting[] = [
  int('controller.quota.window.num', 11, atLeast(1), FIXED).is(
    'The number of windows of `controller_mutation_rate` quota that a client can use in one ' +
      'burst.',
  ),
  int('controller.quota.window.size.seconds', 1, atLeast(1), FIXED).is(
    'The length of a window for the `controller_mutation_rate` quota.',
  ),
  int('max.connection.creation.rate', INT_MAX, atLeast(0), CLUSTER).is(
    'The maximum number of new client connections per second. Further connections are delayed.',
  ),
  int('max.connections', INT_MAX, atLeast(0), CLUSTER).is(
    'The maximum number of open client connections.',
  ),
  int('max.connections.per.ip', INT_MAX, atLeast(0), CLUSTER).is(
    'The maximum number of open client connections from one IP address.',
  ),
  text('max.connections.per.ip.overrides', '', addressCounts, CLUSTER).is(
    'Overrides of `max.connections.per.ip` for specific addresses, such as ' +
      '`10.0.0.1:5,10.0.0.2:10`. Host names are not resolved.',
  ),
  int('quota.window.num', 11, atLeast(1), FIXED).is(
    'The number of quota windows. A client can use the quota of all but one of them in a ' +
      'single burst.',
  ),
  int('quota.window.size.seconds', 1, atLeast(1), FIXED).is(
    'The length of a quota window. It is also the maximum throttle time for the request time ' +
      'and connection rate quotas.',
  ),
]
