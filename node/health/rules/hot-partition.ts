/** The rule for a partition that receives much more than the others of its topic. */

import { bytesText } from '../../../base/units.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { describeTopic, detailsOf, type Guarded } from '../findings/visibility.ts'
import { MINUTE_MS } from '../samples/series.ts'
import type { Inflow } from '../samples/traffic.ts'
import { HOT_MINUTES, isBusy } from '../samples/traffic.ts'

const HOT_FACTOR = 3

const meanOf = (values: readonly number[]) =>
  values.reduce((sum, value) => sum + value, 0) / values.length

/** Examines one topic, once the rates of all its partitions are known. */
export function hotPartitions(
  inflows: readonly Inflow[],
  partitionCount: number,
): Guarded<Finding>[] {
  const known = inflows.filter(({ rates }) => rates.length > 0)
  if (partitionCount < 2 || known.length < partitionCount) return []
  // A partition with a new leader is assumed to have had its oldest known rate before.
  const totals = Array.from({ length: HOT_MINUTES }, (_, minute) =>
    known.reduce((sum, { rates }) => sum + (rates[minute] ?? rates.at(-1)!), 0),
  )
  return known.filter(isBusy).flatMap((inflow) => {
    const others = inflow.rates.map((rate, at) => (totals[at]! - rate) / (known.length - 1))
    const isHot = inflow.rates.every((rate, at) => rate > HOT_FACTOR * others[at]!)
    return isHot ? [findingOf(inflow, meanOf(others))] : []
  })
}

function findingOf(
  { topic, partition, leader, rates }: Inflow,
  othersRate: number,
): Guarded<Finding> {
  const place = `${topic}-${partition}`
  return {
    ...ofKind('hot-partition'),
    title: `Partition ${place} receives much more than the others`,
    resource: place,
    subject: { topic, partition, node: leader },
    evidence:
      `For ${HOT_MINUTES} minutes it has received ${bytesText(meanOf(rates))}/s, while the ` +
      `other partitions of ${topic} averaged ${bytesText(othersRate)}/s.`,
    action:
      'Choose a key with more distinct values, or split the most frequent key. More partitions ' +
      'do not help, because all records with one key go to one partition.',
    details: detailsOf({ Leader: `node ${leader}` }),
    durationMs: HOT_MINUTES * MINUTE_MS,
    needs: [describeTopic(topic)],
  }
}
