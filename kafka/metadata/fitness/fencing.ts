/** Decides which brokers to fence. `BrokerSessions` commits the result. */

import { HANDOVER_SESSIONS } from '../../../base/timings.ts'
import type { BrokerImage } from '../image/image.ts'
import { leastMissed } from './demotion.ts'
import type { Observations } from './observer.ts'

export type FencingReason = 'process exited' | 'session timeout' | 'full cluster restart'

/** The controller's own broker, with the epoch `ownEpoch`, is alive whenever the controller is. */
export function judgeSessions(seen: Observations, ownEpoch: number): Map<number, FencingReason> {
  const { controllerId, image, liveness, nowMs } = seen
  const unfenced = [...image.brokers.values()].filter(({ isFenced }) => !isFenced)
  const verdicts = new Map<number, FencingReason>()
  for (const broker of unfenced) {
    const isOwn = broker.id === controllerId && broker.epoch === ownEpoch
    if (liveness.isKnownDead(broker)) verdicts.set(broker.id, 'process exited')
    else if (!isOwn && !liveness.isAlive(broker, nowMs)) verdicts.set(broker.id, 'session timeout')
  }
  for (const id of verdicts.size > 0 ? spared(seen, unfenced) : []) verdicts.delete(id)
  return verdicts
}

/** Whether a newer process responds at the broker's address. */
export const isReplaced = ({ processes }: Observations, broker: BrokerImage): boolean =>
  (processes.get(broker.id) ?? broker.incarnationId) !== broker.incarnationId

/**
 * Returns the silent brokers that form the connected majority without the controller. Their
 * sessions can expire before they report the failed links, and fencing them would shrink the ISRs
 * to a node from which they cannot fetch.
 */
function spared(seen: Observations, brokers: readonly BrokerImage[]): number[] {
  const { controllerId: to, links, liveness, nowMs } = seen
  const silent = brokers.flatMap((broker) => {
    if (broker.id === to || !links.running.includes(broker.id)) return []
    if (isReplaced(seen, broker) || liveness.isKnownDead(broker)) return []
    const sessions = liveness.silentSessions(broker, nowMs)
    return sessions > 0.5 && sessions < HANDOVER_SESSIONS ? broker.id : []
  })
  const outside = leastMissed(seen, [...links.failures, ...silent.map((from) => ({ from, to }))])
  return outside?.includes(to) === true ? silent.filter((id) => !outside.includes(id)) : []
}

/**
 * Returns true if fencing now would leave an ISR with only brokers that may also be dead. If the
 * whole ISR failed together, all its members must stay eligible. The wait is bounded: within one
 * session timeout, each broker either sends a heartbeat or expires.
 */
export function isTooEarly(seen: Observations, goneIds: readonly number[]): boolean {
  const { image, liveness, processes, nowMs } = seen
  const gone = goneIds.flatMap((id) => image.brokers.get(id) ?? [])
  const unsure = new Set<number>()
  for (const [id, broker] of image.brokers) {
    if (broker.isFenced || goneIds.includes(id)) continue
    const isConnected = processes.get(id) === broker.incarnationId
    const hasSurvived = (one: BrokerImage) =>
      (isConnected && liveness.isKnownDead(one)) || liveness.hasOutlived(broker, one, nowMs)
    if (!liveness.wasHeard(broker) || !gone.every(hasSurvived)) unsure.add(id)
  }
  // Mutation test: fence-one-by-one
  if (unsure.size === 0) return false
  return image.topics.values().some(({ partitions }) =>
    partitions.some(({ isr }) => {
      const left = isr.filter((id) => !goneIds.includes(id))
      return left.length > 0 && left.length < isr.length && left.every((id) => unsure.has(id))
    }),
  )
}
