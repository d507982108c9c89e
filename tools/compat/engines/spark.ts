/** Spark Structured Streaming on topics whose offsets have gaps: transactional and compacted. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../../base/testing/until.ts'
import { sleep } from '../../rig/processes.ts'
import { recordsOf, textTopic, untilEqual } from '../../rig/results.ts'
import type { Site } from './site.ts'

/** `spark-submit` would open these packages of the JDK. */
const OPENED = ['java.lang', 'java.lang.invoke', 'java.net', 'java.nio', 'java.util', 'sun.nio.ch']
const FLAGS = ['-Xmx1G', ...OPENED.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`)]

export async function checkSpark(site: Site, libs: string): Promise<void> {
  await site.createTopics('input', 'output')
  const kept = await fillCompacted(site)
  {
    await using _ = site.feed()
    const job = site.startJob(libs, [site.cluster.bootstrap], FLAGS)
    await site.killNodes()
    await job.end('SIGKILL')
    job.start()
    await site.progress()
    await site.expectNoFinding()
  }
  const expected = [...kept, ...site.written]
  await untilEqual(async () => committedLines(site), expected)
  await untilEqual(async () => [...new Set(await site.output())], expected)
}

/** Returns the values that compaction has left. Its gaps are at the start and between records. */
async function fillCompacted({ client }: Site): Promise<string[]> {
  const compacted = textTopic('compacted')
  const configs = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1000' }
  await client.admin.createTopics([compacted], { partitions: 1, configs })
  const records = Array.from({ length: 1500 }, (_, at) => {
    return { key: `${at % 50 === 49 ? at : at % 7}`, value: `row ${at}` }
  })
  for (let at = 0; at < records.length; at += 20)
    await client.send(compacted, records.slice(at, at + 20))
  // Only closed segments are compacted, and a late append closes the last one.
  await sleep(1500)
  await client.send(compacted, { key: 'last', value: 'last' })
  const kept = [...new Map(records.map(({ key, value }) => [key, value])).values(), 'last']
  const isCompacted = async () => (await recordsOf(client, 'compacted')).length === kept.length
  await until('the topic is compacted', isCompacted, { intervalMs: 1000 })
  return kept
}

/** Reads the files that the sink's log lists. A crash leaves others behind. */
function committedLines({ directory }: Site): string[] {
  const linesOf = (path: string | URL) => readFileSync(path, 'utf8').split('\n').filter(Boolean)
  const log = join(directory, 'files/_spark_metadata')
  const files = readdirSync(log)
    .filter((name) => !name.startsWith('.'))
    .flatMap((name) => linesOf(join(log, name)).slice(1))
    .map((entry) => JSON.parse(entry).path as string)
  return [...new Set(files)].flatMap((url) => linesOf(new URL(url)))
}
