/**
 * Wraps a node's RPC server to delay some transaction markers. The coordinator sees a broken
 * connection and retries, while the original request is handled later. By then, the producer may
 * have opened its next transaction.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import { type Rpc, RpcError, type RpcServer, type RpcService } from '../../../base/rpc.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { transactRequest } from '../../../proto/codecs.ts'
import { CLUSTER_TRANSACT } from '../../../proto/methods.ts'

const LATE_CHANCE = 0.2
const LATE_MS_MIN = 20
const LATE_MS_MAX = 1000

export class LateMarkers implements Rpc {
  readonly peer: Rpc['peer']
  readonly #rpc: Rpc
  readonly #clock: Clock
  readonly #random: SimRandom

  constructor(deps: { rpc: Rpc; clock: Clock }, random: SimRandom) {
    this.#rpc = deps.rpc
    this.#clock = deps.clock
    this.#random = random
    this.peer = (options) => deps.rpc.peer(options)
  }

  async serve(options: Parameters<Rpc['serve']>[0], service: RpcService): Promise<RpcServer> {
    const waiting = new Set<Timer>()
    const server = await this.#rpc.serve(options, {
      onStream: (method, stream) => service.onStream(method, stream),
      onCall: async (method, request, remote, identity) => {
        const response = () => service.onCall(method, request, remote, identity)
        if (!hasMarkers(method, request) || !this.#random.chance(LATE_CHANCE)) return response()
        const lateMs = this.#random.between(LATE_MS_MIN, LATE_MS_MAX)
        const timer = this.#clock.after(lateMs, () => {
          waiting.delete(timer)
          response().catch((error: unknown) => {
            if (!(error instanceof RpcError)) throw error
          })
        })
        waiting.add(timer)
        throw new RpcError('unavailable', 'the connection broke')
      },
    })
    const close = () => {
      for (const timer of waiting) timer.cancel()
      return server.close()
    }
    return { port: server.port, close }
  }
}

/** Returns whether an RPC carries transaction markers. Only such calls have a sequence number. */
function hasMarkers(method: string, request: Buffer): boolean {
  return method === CLUSTER_TRANSACT && transactRequest.decode(request).sequence > 0
}
