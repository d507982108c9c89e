/**
 * The controller's side of broker sessions. Passes heartbeats to the controller, and sends each
 * response only after a majority has confirmed that this node still leads (see lease.ts).
 */

import type { Logger } from '../../base/logger.ts'
import type { RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import { KAFKA_STORAGE_ERROR, NOT_CONTROLLER } from '../../base/wire/errors.ts'
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../../base/wire/messages/63-broker-heartbeat.ts'
import type { Controller } from '../../kafka/metadata/controller/controller.ts'
import type { Delay, NodeDelays } from '../../kafka/metadata/fitness/slowness.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { ProtocolError, sessionRequest, sessionResponse } from '../../proto/codecs.ts'
import type { Delays, Heartbeat, HeartbeatResult } from '../../proto/generated/messages.ts'
import type { ClusterTime } from './cluster-time.ts'
import type { RemoteNode } from './hello.ts'

export interface SessionServiceDeps {
  readonly logger: Logger
  readonly controller: Pick<Controller, 'heartbeat'>
  /**
   * Confirms with a majority that this node still leads the quorum. If `canWait` is true, the
   * confirmation may wait for the quorum's next heartbeat.
   */
  isConfirmed(canWait: boolean): Promise<boolean>
  /** The last offset of the local metadata log, committed or not. */
  metadataOffset(): number
  /** The controller's session timeout, which limits the leases that it grants. */
  leaseMs?(): number | undefined
  isDemoted?(nodeId: number): boolean
  readonly time: ClusterTime
}

export class SessionService {
  readonly #deps: SessionServiceDeps

  constructor(deps: SessionServiceDeps) {
    this.#deps = deps
  }

  /** Accepts a session stream that a broker has opened. */
  accept(remote: RemoteNode, stream: RpcStream): RpcStreamHandler {
    const session = { remote, stream, hasSeenUnfencing: false }
    return {
      onMessage: (bytes) => {
        const heartbeat = heartbeatIn(bytes)
        if (heartbeat === undefined) stream.cancel()
        else void this.#respond(session, heartbeat)
      },
      onDrain() {},
      onClose() {},
    }
  }

  async #respond(session: Session, heartbeat: Heartbeat): Promise<void> {
    const { remote, stream } = session
    const { sequence } = heartbeat
    let answer: HeartbeatResult
    this.#deps.time.onBrokerTime(remote.nodeId, heartbeat.wallClockMs)
    try {
      const request = heartbeatRequest(remote.nodeId, heartbeat)
      const { loopProgress, delays } = heartbeat
      const measured = delays?.loop ? { ...delays, loop: delays.loop } : undefined
      const response = await this.#deps.controller.heartbeat(request, loopProgress, measured)
      // Read the offset before confirming leadership, so that every change by a later controller is
      // sure to come after this offset.
      const metadataOffset = this.#deps.metadataOffset()
      const hasChanged = !session.hasSeenUnfencing || response.isFenced !== false
      const canWait = !hasChanged && !heartbeat.wantsShutdown
      session.hasSeenUnfencing = response.isFenced === false
      if (!(await this.#deps.isConfirmed(canWait))) {
        throw new NotLeaderError('could not confirm that this node is still the controller')
      }
      const clusterTimeMs = this.#deps.time.timeForResponse()
      answer = {
        ...heartbeatResponseOf(sequence, response, metadataOffset),
        clusterTimeMs,
        medianTimeMs: this.#deps.time.medianMs(),
        leaseMs: this.#deps.leaseMs?.() ?? 0,
        isDemoted: this.#deps.isDemoted?.(remote.nodeId) ?? false,
      }
    } catch (error) {
      const isMoved = error instanceof NotLeaderError
      const errorCode = isMoved ? NOT_CONTROLLER : KAFKA_STORAGE_ERROR
      if (!isMoved)
        this.#deps.logger.warn('Failed to handle a broker heartbeat', {
          event: 'controller.heartbeat_failed',
          error: String(error),
        })
      answer = heartbeatResponseOf(sequence, { errorCode, shouldShutDown: false }, -1)
    }
    stream.send(sessionResponse.encode({ answer }))
  }
}

interface Session {
  readonly remote: RemoteNode
  readonly stream: RpcStream
  /** Whether the last response told the broker that it is unfenced. */
  hasSeenUnfencing: boolean
}

/** Returns undefined if the bytes are not a heartbeat. */
function heartbeatIn(bytes: Buffer): Heartbeat | undefined {
  try {
    return sessionRequest.decode(bytes).heartbeat ?? undefined
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

export function heartbeatRequest(nodeId: number, heartbeat: Heartbeat): BrokerHeartbeatRequest {
  return {
    brokerId: nodeId,
    brokerEpoch: heartbeat.brokerEpoch,
    currentMetadataOffset: heartbeat.appliedOffset,
    wantFence: heartbeat.wantsFence,
    wantShutDown: heartbeat.wantsShutdown,
    offlineLogDirs: [],
    cordonedLogDirs: null,
  }
}

export function delaysMessage(delays: NodeDelays): Delays {
  const { loop, cpuPercent, disks, links, blockingDirectory = '' } = delays
  const measured = (delay: Delay) => ({ directory: '', nodeId: 0, ...delay })
  return {
    loop: measured(loop),
    cpuPercent,
    blockingDirectory,
    disks: disks.map(measured),
    links: links.map(measured),
  }
}

export function heartbeatResponseOf(
  sequence: number,
  response: Omit<BrokerHeartbeatResponse, 'isCaughtUp'>,
  metadataOffset: number,
): HeartbeatResult {
  const { errorCode, isFenced = true, shouldShutDown } = response
  return {
    sequence,
    errorCode,
    isFenced,
    shouldShutDown,
    isDemoted: false,
    metadataOffset,
    clusterTimeMs: 0,
    medianTimeMs: 0,
    leaseMs: 0,
  }
}
