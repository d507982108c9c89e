/** The dependencies shared by all connections of a server. */

import type { Turn } from '../../base/turn.ts'
import type { FrameHeader } from '../../base/wire/frame.ts'
import type { Reader } from '../../base/wire/reader.ts'
import type { Workers } from '../../base/workers.ts'
import type { AdmissionQueue } from './admission.ts'
import type { SlowRequests } from './api-dispatch.ts'
import type { ClientDeps } from './connected-client.ts'
import type { FetchHandler } from './fetch/fetch.ts'
import type { ConnectionBufferPool, MemoryAccountant } from './memory.ts'
import type { ServerOptions } from './options.ts'
import type { HotRequest, ProduceHandler } from './produce/produce.ts'

export interface ServerDeps extends ClientDeps {
  readonly turn: Turn
  readonly options: ServerOptions
  readonly memory: MemoryAccountant
  readonly pool: ConnectionBufferPool
  readonly workers: Workers | undefined
  readonly admission: AdmissionQueue
  /** How far a connection may be read beyond the request that has been admitted. */
  readAheadBytes(): number
  readonly produce: ProduceHandler
  readonly fetch: FetchHandler
  readonly slow: SlowRequests
  /** The following objects are reused for each request and must not be retained. */
  readonly header: FrameHeader
  readonly reader: Reader
  readonly hot: HotRequest
}
