/**
 * Measures how long each page of the web console takes to show its first row, from an empty tab, on
 * a node with 10,000 partitions and 10,000 groups. It reports each page's median, and the slowest
 * load of all, which includes the first request of a node that has never served the console.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { CHROMIUM, launch, Tab } from '../../../http/console/testing/browser.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../../libraries/client/coordinator.ts'
import { prepareServer } from '../../rig/processes.ts'
import { createTopics, waitUntilWritable } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const TOPICS = Array.from({ length: 100 }, (_, at) => ({ name: `topic-${at}`, partitions: 100 }))
const GROUPS = 10_000
const CONCURRENCY = 50
const LOADS = 3
const LIMITS = { timeoutMs: 60_000, newestVersion: COMMIT_BY_NAME }
const PAGES = {
  overview: '',
  topics: 'topics?sort=sizeBytes',
  topic: 'topics/topic-0/partitions',
  groups: 'groups',
  'groups by lag': 'groups?sort=lag&order=desc',
  nodes: 'nodes',
}

/** Returns no results for Kafka, which has no console. */
export async function consoleBenchmark({ target }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  if (CHROMIUM === undefined) throw new Error('Chromium is not installed; set CHROMIUM to its path')
  const server = await prepareServer({ ...target.options, readyTimeoutMs: 180_000 })
  try {
    await server.start()
    for (const topic of TOPICS) {
      const errors = await createTopics(server.ports.kafka, [topic])
      if (errors?.[0] !== 0) throw new Error(`CreateTopics failed with error codes ${errors}`)
    }
    await waitUntilWritable(server.ports.kafka, TOPICS.slice(-1))
    await createGroups(server.bootstrap)
    return await measure(`http://127.0.0.1:${server.ports.http}/`)
  } finally {
    await server.remove()
  }
}

async function createGroups(bootstrap: string): Promise<void> {
  const options = { bootstrap: [bootstrap], clientId: 'bench', timeoutMs: LIMITS.timeoutMs }
  const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  let next = 0
  const work = async () => {
    const link = new CoordinatorLink(cluster, 'group-0') // one node coordinates all groups
    for (let at = next++; at < GROUPS; at = next++) {
      const partitionIndex = Math.floor(at / TOPICS.length)
      const partitions = [{ partitionIndex, committedOffset: 0, committedMetadata: '' }]
      const topics = [{ name: TOPICS[at % TOPICS.length]!.name, partitions }]
      const body = { groupId: `group-${at}`, memberId: '', topics }
      const commit = async () =>
        (await link.ask(offsetCommit, () => body, LIMITS)).topics[0]!.partitions[0]!.errorCode === 0
      await until(`group ${at} has an offset`, commit)
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work)).finally(() => cluster.close())
}

async function measure(url: string): Promise<Results> {
  const browser = await launch()
  const results: Results = {}
  try {
    for (const [name, path] of Object.entries(PAGES)) {
      const timesMs: number[] = []
      for (let load = 0; load < LOADS; load++) {
        const tab = await Tab.open(browser, url)
        await tab.visit(path)
        timesMs.push(await tab.firstRowMs())
        await tab.close()
      }
      results[`${name} ms`] = timesMs.sort((a, b) => a - b)[LOADS >> 1]!
      results['slowest load ms'] = Math.max(results['slowest load ms'] ?? 0, ...timesMs)
    }
    return results
  } finally {
    await browser.close()
  }
}
