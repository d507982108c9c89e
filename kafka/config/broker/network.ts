/** Broker settings for listeners, connections and requests. */
import {
  bool,
  CLUSTER,
  FIXED,
  int,
  list,
  long,
  PER_BROKER,
  type Setting,
  text,
} from '../definition.ts'
import { anyList, atLeast } from '../validators.ts'

export const NETWORK_SETTINGS: readonly Setting[] = [
  list('advertised.listeners', null, anyList('empty', 'duplicates'), FIXED).is(
    'The addresses that clients are told to connect to. Defaults to those in `listeners`.',
  ),
  long('connections.max.idle.ms', 600_000, null, FIXED).is(
    'How long a client connection can be idle before it is closed.',
  ),
  list('controller.listener.names', 'CONTROLLER', anyList('null', 'empty', 'duplicates'), FIXED).is(
    'The names of the listeners that carry traffic between nodes. They do not serve clients.',
    { kafkaDefault: null },
  ),
  text(
    'listener.security.protocol.map',
    'SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT',
    null,
    PER_BROKER,
  ).is('The security protocol of each listener, as NAME:PROTOCOL pairs.'),
  list(
    'listeners',
    'PLAINTEXT://127.0.0.1:9092',
    anyList('null', 'empty', 'duplicates'),
    PER_BROKER,
  ).is('The addresses to listen on, as NAME://host:port. An empty host binds all interfaces.', {
    kafkaDefault: 'PLAINTEXT://:9092',
  }),
  int('num.network.threads', null, atLeast(0), CLUSTER).is(
    'The number of threads that own the sockets of clients and of replication, with their TLS, ' +
      "up to one for each available CPU and for each 256 MiB of a container's memory limit. The " +
      'default is 0 below four CPUs and on Windows, 2 with four or five, and otherwise 3, but ' +
      'fewer with less than 1 GiB. A change applies to new connections.',
    { kafkaDefault: '3' },
  ),
  long('queued.max.request.bytes', -1, null, FIXED).is(
    'The memory limit for incoming requests and unsent responses, across all connections. At ' +
      'the limit, the node applies backpressure by no longer reading requests. -1 means 256 ' +
      'MiB.',
  ),
  int('socket.request.max.bytes', 104_857_600, atLeast(1), FIXED).is(
    'The maximum size of a request. A connection that sends a larger one is closed.',
  ),
  bool('unstable.api.versions.enable', false, null, FIXED).is(
    'Must be false, because unstable API versions are not supported.',
    { isInternal: true },
  ),
  bool('unstable.feature.versions.enable', false, null, FIXED).hasNoEffect(
    'there are no unstable feature versions.',
    { isInternal: true },
  ),
]
