/** Kafka's quota settings for users, clients and IP addresses, for the reference. */
import { CLUSTER, double, int, LONG_MAX, long, type Setting } from '../definition.ts'
import { atLeast } from '../validators.ts'

export const QUOTA_SETTINGS: readonly Setting[] = [
  int('connection_creation_rate', 2_147_483_647, atLeast(0), CLUSTER).is(
    'The number of connections per second that an IP address can open to a node.',
  ),
  long('consumer_byte_rate', LONG_MAX, null, CLUSTER).is(
    'The number of bytes per second that a client can fetch from a node.',
  ),
  double('controller_mutation_rate', '2.147483647E9', null, CLUSTER).is(
    'The number of partitions per second that a client can create or delete.',
  ),
  long('producer_byte_rate', LONG_MAX, null, CLUSTER).is(
    'The number of bytes per second that a client can produce to a node.',
  ),
  double('request_percentage', '2.147483647E9', null, CLUSTER).is(
    "The percentage of a node's time that a client's requests can use.",
  ),
]
