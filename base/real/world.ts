/** The production implementation of `World`. */

import { readFile } from 'node:fs/promises'
import type { Logger } from '../logger.ts'
import type { Network } from '../network.ts'
import type { Rpc } from '../rpc.ts'
import { decodeText } from '../text.ts'
import type { World } from '../world.ts'
import { realClock } from './clock.ts'
import { descriptorLimit } from './descriptors.ts'
import { blockedWrites, RealDisk } from './disk.ts'
import { keepFreedMemory } from './freed-memory.ts'
import { heapLimitBytes } from './heap-limit.ts'
import { realKvStores } from './kv.ts'
import { RealNetwork, realNetwork } from './network.ts'
import { openObjectStore } from './object-stores.ts'
import { realRandom } from './random.ts'
import { trackAllocation, tuneCollector } from './young.ts'

/** The composition root creates the options from the node's configuration. */
export function realWorld(options: {
  readonly logger: Logger
  readonly rpc: Rpc
  /** A network configured for TLS, if any listener needs it. */
  readonly network?: Network
}): World {
  keepFreedMemory()
  tuneCollector()
  return {
    clock: realClock,
    random: realRandom,
    disk: new RealDisk(),
    kv: realKvStores,
    network: options.network ?? realNetwork,
    rpc: options.rpc,
    logger: options.logger,
    maybe: () => false,
    trackAllocation,
    descriptorLimit,
    heapBytes: heapLimitBytes(),
    blockedWrites,
    cpuTimeMs() {
      const { user, system } = process.cpuUsage()
      return (user + system) / 1000
    },
    clientNetwork: (trust) => new RealNetwork({ trust }),
    openObjectStore,
    fetch: globalThis.fetch,
    readText: async (url) => decodeText(await readFile(url), url.href),
  }
}
