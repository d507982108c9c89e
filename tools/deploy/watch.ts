/**
 * Monitors three nodes under a known load with a real Prometheus. The measured throughput must
 * match the load, and the expected alerts must fire when a node is killed and clear afterwards.
 */

import { recordUnchecked } from '../../base/testing/unchecked.ts'
import { until } from '../../base/testing/until.ts'
import { sleep } from '../rig/processes.ts'
import { Load } from './load.ts'
import { Prometheus } from './prometheus.ts'
import type { Report } from './report.ts'
import { DEAD_LETTERS, REBALANCING_GROUP, withStuckGroups } from './stuck-groups.ts'
import { find, must } from './tools.ts'

/** A cluster that the caller has started. */
export interface WatchedCluster {
  readonly bootstrap: string
  readonly httpPorts: readonly number[]
  /** Kills the third node with SIGKILL. */
  kill(): Promise<void>
  /** Restarts the third node. */
  restart(): Promise<void>
}

const UP_MS = 90_000
const SETTLE_MS = 3000
/** The window of the first rate measurement. Each retry extends it by the same amount. */
const RATE_SECONDS = 20
/** The window of a node's /api/v1/throughput endpoint. */
const PAGE_SECONDS = 10
const ATTEMPTS_MAX = 5
const TOLERANCE = 0.1
/** Alerts wait for a minute before they fire. */
const ALERT_MS = 150_000
const EXPECTED_ALERTS = ['NodeDown', 'QuorumAtRisk', 'UnderReplicated']
/** Matches once both stuck groups are scraped. An older sample may be of a finished rebalance. */
const stuckSince = (timeMs: number): string =>
  `timestamp(odradek_group_rebalancing_seconds{group="${REBALANCING_GROUP}"}) > ${timeMs / 1000} ` +
  'and on () (odradek_share_blocked_dead_letter_records > 0)'
const STUCK_MS = 30_000
const TOPIC = 'check-rates'

export async function checkWatched(
  report: Report,
  where: string,
  cluster: WatchedCluster,
): Promise<void> {
  await report.check(`${where}: /metrics is valid`, () => metricsText(cluster.httpPorts))
  let prometheus: Prometheus | undefined
  try {
    const isUp = await report.check(`${where}: Prometheus scrapes three nodes`, async () => {
      const started = await Prometheus.start(cluster.httpPorts)
      prometheus = started
      const areUp = async () => (await started.number('sum(up{job="odradek"})')) === 3
      await until('three nodes are up', areUp, { timeoutMs: UP_MS })
      return undefined
    })
    if (!isUp || prometheus === undefined) return
    const watching: Prometheus = prometheus
    await report.check(`${where}: throughput matches a known load`, () =>
      knownLoad(report, where, cluster, watching),
    )
    await report.check(`${where}: alerts of a killed node fire and clear`, () =>
      alerts(cluster, watching),
    )
  } finally {
    await prometheus?.close()
  }
}

/** Scrapes each node, and validates the text with promtool if it is installed. */
async function metricsText(httpPorts: readonly number[]): Promise<string> {
  const promtool = find('promtool')
  if (promtool === undefined) recordUnchecked('the text of the metrics: promtool is not installed')
  for (const port of httpPorts) {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    if (!/^odradek_node_state\{.*state="running".*\} 1$/m.test(text)) {
      throw new Error(`port ${port} does not report a running node`)
    }
    if (promtool !== undefined) await must(promtool, ['check', 'metrics'], { input: text })
  }
  return promtool === undefined
    ? 'promtool is not installed: text not checked'
    : 'promtool found no problems'
}

/** JobsFailing may fire, because `withStuckGroups` has left a dead letter. */
async function noAlerts(prometheus: Prometheus): Promise<void> {
  let names: string[] = []
  const isQuiet = async () => {
    names = [...(await prometheus.firing(`alertname="JobsFailing",topic="${DEAD_LETTERS}"`))]
    return names.length === 0
  }
  await until(() => `no alert fires: ${names.join(' ')}`, isQuiet, { timeoutMs: ALERT_MS })
}

async function alerts(cluster: WatchedCluster, prometheus: Prometheus): Promise<string> {
  await noAlerts(prometheus)
  await cluster.kill()
  const areFiring = async () => {
    const firing = await prometheus.firing()
    return EXPECTED_ALERTS.every((name) => firing.has(name))
  }
  await until(EXPECTED_ALERTS.join(', '), areFiring, { timeoutMs: ALERT_MS })
  const others = [...(await prometheus.firing())].filter((name) => !EXPECTED_ALERTS.includes(name))
  await cluster.restart()
  await noAlerts(prometheus)
  return [...EXPECTED_ALERTS, ...others].join(', ')
}

async function knownLoad(
  report: Report,
  where: string,
  cluster: WatchedCluster,
  prometheus: Prometheus,
): Promise<string> {
  const load = new Load(cluster.bootstrap.split(','), TOPIC)
  await load.start()
  let summary: string
  try {
    await sleep(SETTLE_MS)
    summary = await steady((attempt) => rates(load, prometheus, attempt * RATE_SECONDS))
    await report.check(`${where}: /api/v1/throughput of each node`, () =>
      steady(() => throughputPages(cluster, load)),
    )
    await report.check(`${where}: each panel has data`, async () => {
      const { full, empty } = await withStuckGroups(cluster.bootstrap.split(','), async () => {
        const stuck = stuckSince(Date.now())
        const areScraped = async () => (await prometheus.query(stuck)).length > 0
        await until('the stuck groups are scraped', areScraped, { timeoutMs: STUCK_MS })
        return prometheus.panels()
      })
      return `${full} queries with data, ${empty.length} empty as expected`
    })
  } catch (error) {
    await load.stop()
    throw error
  }
  const { sent, doubled, lost, failures } = await load.stop()
  const ends = `sum(max by (partition) (odradek_partition_log_end_offset{topic="${TOPIC}"}))`
  // The offsets must add up, because nothing is duplicated and nothing else writes to the topic.
  const isSummed = async () => (await prometheus.number(ends)) === sent
  await until('log end offsets sum to the records sent', isSummed, { timeoutMs: UP_MS })
  if (doubled + lost + failures.length > 0) throw new Error(`${lost} lost, ${doubled} doubled`)
  return `${summary}; log end offsets sum to the ${sent} records sent`
}

/**
 * Retries a measurement a few times. On a busy machine the load is uneven, so windows that differ
 * by a second see different rates. A real counting error fails every attempt.
 */
async function steady(measure: (attempt: number) => Promise<string>): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await measure(attempt)
    } catch (error) {
      if (!(error instanceof NotNear) || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

/** Waits, and returns the records acknowledged per second in that time, by partition. */
async function sentDuring(load: Load, seconds: number): Promise<number[]> {
  const first = { counts: [...load.acknowledged], atMs: performance.now() }
  await sleep(seconds * 1000)
  const tookSeconds = (performance.now() - first.atMs) / 1000
  return load.acknowledged.map((count, at) => (count - first.counts[at]!) / tookSeconds)
}

/** Compares the rates in Prometheus with what was sent. */
async function rates(load: Load, prometheus: Prometheus, seconds: number): Promise<string> {
  const sent = await sentDuring(load, seconds)
  const expected = sumOf(sent)
  const series = `rate(odradek_partition_records_in_total{topic="${TOPIC}"}[${seconds}s])`
  const partitions = await prometheus.query(`sum by (partition) (${series})`)
  const total = sumOf(partitions.map(({ value }) => value))
  mustBeNear('the total throughput', total, expected)
  for (const { metric, value } of partitions) {
    const partition = Number(metric['partition'])
    mustBeNear(`the throughput of partition ${partition}`, value, sent[partition]!)
  }
  const off = (100 * (total / expected - 1)).toFixed(1)
  return `${Math.round(expected)} records/s sent, measurement off by ${off} %`
}

/** Checks that each node's cluster-wide throughput matches the load and the sum of its parts. */
async function throughputPages(cluster: WatchedCluster, load: Load): Promise<string> {
  const expected = sumOf(await sentDuring(load, PAGE_SECONDS))
  const responses = await Promise.all(
    cluster.httpPorts.map((port) => fetch(`http://127.0.0.1:${port}/api/v1/throughput`)),
  )
  const totals: number[] = []
  for (const [k, port] of cluster.httpPorts.entries()) {
    const { total, partitions, unheard } = (await responses[k]!.json()) as {
      total: { recordsPerSecond: number }
      partitions: { topic: string; recordsPerSecond: number }[]
      unheard: number[]
    }
    if (unheard.length > 0) throw new NotNear(`port ${port} got no response from ${unheard}`)
    const all = sumOf(partitions.map(({ recordsPerSecond }) => recordsPerSecond))
    if (Math.abs(all - total.recordsPerSecond) > 1e-6 * all) {
      throw new Error(`port ${port}: the total ${total.recordsPerSecond} is not the sum ${all}`)
    }
    const ours = partitions.filter(({ topic }) => topic === TOPIC)
    mustBeNear(
      `the throughput at port ${port}`,
      sumOf(ours.map((one) => one.recordsPerSecond)),
      expected,
    )
    totals.push(Math.round(total.recordsPerSecond))
  }
  return `${totals.join(', ')} records/s`
}

/** Thrown when a measured rate differs too much from the rate that was sent. */
class NotNear extends Error {}

function mustBeNear(what: string, value: number, wanted: number): void {
  if (Math.abs(value / wanted - 1) <= TOLERANCE) return
  throw new NotNear(`${what} is ${value} records/s, and ${wanted} were sent`)
}

const sumOf = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0)
