/** Connects a client with the real clock and network. */
import { checkOptionNames, type OptionNames } from '../../base/option-names.ts'
import { heapLimitBytes } from '../../base/real/heap-limit.ts'
import { realRandom } from '../../base/real/random.ts'
import { CODECS } from '../../base/wire/batch/compression.ts'
import { ConnectedClient, DEFAULT_SETTINGS } from './connected-client.ts'
import { holdThread, KeepAlive, type KeepAliveOptions } from './keep-alive/keep-alive.ts'
import { accessOf, clusterOf, startUp } from './options/access.ts'
import { explainConnection } from './options/connection-errors.ts'
import { hostOf, LIBRARY_OPTIONS } from './options/host.ts'
import { interruptibly } from './options/signals.ts'
import { between, oneOf, text, wholeMs } from './options/values.ts'
import { registerParent } from './parent.ts'
import { PARTITIONER_NAMES, PARTITIONERS } from './partitioner.ts'
import type { Client, ClientOptions } from './types.ts'

const CLIENT_OPTIONS: OptionNames<ClientOptions> = {
  ...LIBRARY_OPTIONS,
  clientId: true,
  compression: true,
  deliveryTimeout: true,
  maxBufferedBytes: true,
  partitioner: true,
  rack: true,
}

export async function connect(options: ClientOptions): Promise<Client> {
  checkOptionNames('connect()', options, CLIENT_OPTIONS)
  const {
    clientId = 'odradek',
    compression = DEFAULT_SETTINGS.compression,
    deliveryTimeout = DEFAULT_SETTINGS.deliveryTimeoutMs,
    maxBufferedBytes = DEFAULT_SETTINGS.bufferBytes,
    partitioner = 'java',
    rack,
  } = options
  const access = accessOf(text('clientId', clientId), options)
  const host = hostOf(options)
  const settings = {
    compression: oneOf('compression', compression, CODECS),
    deliveryTimeoutMs: wholeMs('deliveryTimeout', deliveryTimeout, 1),
    bufferBytes: between('maxBufferedBytes', maxBufferedBytes, 1, Number.MAX_SAFE_INTEGER),
    partitioner: PARTITIONERS[oneOf('partitioner', partitioner, PARTITIONER_NAMES)],
    rack: rack === undefined ? undefined : text('rack', rack),
  }
  const cluster = clusterOf(access, settings.deliveryTimeoutMs)
  const onWaiting = (line: string) => host.log(line, { event: 'client.brokers_unavailable' })
  try {
    await interruptibly(
      host,
      startUp(cluster, access, onWaiting, async () => {}),
    )
  } catch (error) {
    await cluster.close()
    throw explainConnection(error, cluster) ?? error
  }
  const keepAlive = (given: KeepAliveOptions) => new KeepAlive(access, given)
  const deps = { cluster, host, random: realRandom, keepAlive, heapLimitBytes }
  const client = new ConnectedClient(deps, settings)
  client.adopt({ drain: async () => {}, close: holdThread() })
  const { producer } = client
  registerParent(client, { access, host, cluster, producer, adopt: (child) => client.adopt(child) })
  return client
}
