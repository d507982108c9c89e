/** Shows whether a high latency came from the disk or from a node's event loop. */
import { metric } from '../../rig/nodes.ts'
import type { ServerGroup } from '../../rig/server-group.ts'
import type { Results } from './benchmark.ts'

/** The event loop delay is the longest since the previous scrape. */
async function scrape({ nodes }: ServerGroup) {
  const stalls = { fsyncs: 0, slow: 0, seconds: 0, delayMs: 0 }
  for (const { ports } of nodes.filter(({ peer }) => peer === 'odradek')) {
    const delay = await metric(ports.http, 'nodejs_eventloop_lag_max_seconds')
    const fast = await metric(ports.http, 'odradek_log_flush_seconds_bucket', 'le="0.032"')
    const fsyncs = await metric(ports.http, 'odradek_log_flush_seconds_count')
    stalls.fsyncs += fsyncs
    stalls.slow += fsyncs - fast
    stalls.seconds += await metric(ports.http, 'odradek_log_flush_seconds_sum')
    stalls.delayMs = Math.max(stalls.delayMs, 1000 * delay)
  }
  return stalls
}

/** Returns a function that reports the stalls since this call. It reports nothing for Kafka. */
export async function watchStalls(group: ServerGroup): Promise<() => Promise<Results>> {
  const before = await scrape(group)
  return async () => {
    const after = await scrape(group)
    const fsyncs = after.fsyncs - before.fsyncs
    return {
      ...(fsyncs > 0 && {
        'mean fsync ms': (1000 * (after.seconds - before.seconds)) / fsyncs,
        'fsyncs over 32 ms %': (100 * (after.slow - before.slow)) / fsyncs,
      }),
      ...(after.delayMs > 0 && { 'event loop delay ms': after.delayMs }),
    }
  }
}
