/** The rule for a disk that is nearly full, or that will fill before retention limits its logs. */

import { bytesText, durationText } from '../../../base/units.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { DESCRIBE_CLUSTER, describeTopic, detailsOf, type Guarded } from '../findings/visibility.ts'
import type { DiskFacts, TopicUsage } from '../samples/disks.ts'
import { DISK_TREND_MS } from '../samples/disks.ts'
import { HOUR_MS, MINUTE_MS, type Series } from '../samples/series.ts'

export const DISK_HISTORY_MIN_MS = 10 * MINUTE_MS
const HORIZON_MS = 4 * HOUR_MS
const LOW_SHARE = 0.15
const CRITICAL_SHARE = 0.05
const NAMED_TOPICS = 3

interface Growth {
  readonly topic: string
  readonly bytesPerMs: number
  /** How much more the topic can grow before retention deletes as much as is written. */
  readonly remainingBytes: number
}

export function diskFilling(disk: DiskFacts): Guarded<Finding>[] {
  const { node, directory, sizeBytes, usedBytes } = disk
  const freeBytes = sizeBytes - usedBytes.latest
  const share = freeBytes / sizeBytes
  const hasTrend = usedBytes.spanMs >= DISK_HISTORY_MIN_MS
  const growths = disk.topics.map(growthOf).filter(({ bytesPerMs }) => bytesPerMs > 0)
  const leftMs = hasTrend ? timeUntilFull(freeBytes, sustainedRate(usedBytes), growths) : undefined
  if (leftMs === undefined && !(share < LOW_SHARE)) return []
  const fastest = growths.sort((a, b) => b.bytesPerMs - a.bytesPerMs).slice(0, NAMED_TOPICS)
  const isCritical = share < CRITICAL_SHARE || (leftMs ?? HORIZON_MS) < HOUR_MS
  const left = leftMs === undefined ? undefined : durationText(leftMs)
  const forecast = left === undefined ? '' : ` At the current rate it will be full in ${left}.`
  return [
    {
      ...ofKind('disk-filling'),
      ...(!isCritical && { severity: 'warning' }),
      conditions: [...(share < LOW_SHARE ? ['low'] : []), ...(left ? ['forecast'] : [])],
      title: `The disk of node ${node} is ${left === undefined ? 'nearly full' : 'filling up'}`,
      resource: directory,
      subject: { node },
      evidence:
        `${bytesText(freeBytes)} of ${bytesText(sizeBytes)} (${Math.floor(100 * share)}%) ` +
        `are free.${forecast}`,
      action:
        'Enlarge the disk, lower `retention.ms` or `retention.bytes` of the largest topics, or ' +
        'reassign partitions to other nodes.',
      details: [
        ...detailsOf({ Directory: directory, 'Time remaining': left }),
        ...fastest.map(({ topic, bytesPerMs }) => ({
          label: `Growth of ${topic}`,
          value: `${bytesText(bytesPerMs * HOUR_MS)} per hour`,
          needs: [describeTopic(topic)],
        })),
      ],
      durationMs: 0,
      needs: [DESCRIBE_CLUSTER],
    },
  ]
}

/** Returns the lower rate of the two halves of the trend, so that a single burst does not count. */
function sustainedRate(series: Series): number {
  const { lastMs } = series
  const halfMs = Math.min(series.spanMs, DISK_TREND_MS) / 2
  const middleMs = lastMs - halfMs
  const rate = Math.min(series.rate(middleMs - halfMs, middleMs), series.rate(middleMs, lastMs))
  return rate > 0 ? rate / 1000 : 0
}

function growthOf(usage: TopicUsage): Growth {
  const { topic, sizeBytes, replicaCount, retentionMs, retentionBytes, segmentMs } = usage
  const bytesPerMs = sustainedRate(sizeBytes)
  // Retention deletes whole segments, so each replica may exceed its limit by one.
  const excessBytes = Math.min(replicaCount * usage.segmentBytes, bytesPerMs * segmentMs)
  const limitBytes = Math.min(replicaCount * retentionBytes, bytesPerMs * retentionMs)
  const remainingBytes = Math.max(0, limitBytes + excessBytes - sizeBytes.latest)
  return { topic, bytesPerMs, remainingBytes }
}

/** Returns undefined if the disk does not fill within the horizon. */
function timeUntilFull(
  freeBytes: number,
  diskRate: number,
  growths: readonly Growth[],
): number | undefined {
  const otherRate = Math.max(
    0,
    growths.reduce((rest, one) => rest - one.bytesPerMs, diskRate),
  )
  const isFullAfter = (ms: number) => {
    const grownBytes = growths.reduce(
      (sum, { bytesPerMs, remainingBytes }) => sum + Math.min(bytesPerMs * ms, remainingBytes),
      otherRate * ms,
    )
    return Math.min(grownBytes, diskRate * ms) >= freeBytes
  }
  if (!isFullAfter(HORIZON_MS)) return undefined
  let [lowMs, highMs] = [0, HORIZON_MS]
  while (highMs - lowMs > 1000) {
    const middleMs = (lowMs + highMs) / 2
    if (isFullAfter(middleMs)) highMs = middleMs
    else lowMs = middleMs
  }
  return highMs
}
