/** A client that polls the committed offsets of an active group, as lag monitors do. */

import { readCommitted } from '../observers/final-state.ts'
import type { ClientContext } from './client-context.ts'

export interface MonitorSpec {
  readonly kind: 'monitor'
  readonly group: string
  readonly topic: string
  readonly pauseMs: number
  readonly timeoutMs: number
}

export async function runMonitor(context: ClientContext, spec: MonitorSpec): Promise<void> {
  const cluster = context.connect(spec.timeoutMs)
  while (!context.isOver) {
    try {
      await readCommitted(context, cluster, spec.group)
    } catch {
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}
