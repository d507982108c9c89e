/** Flink's exactly-once sink through killed nodes, a crash, rescaling and a move to a mirror. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { until } from '../../../base/testing/until.ts'
import type { JavaProgram } from '../../rig/java-program.ts'
import { runMain } from '../../rig/nodes.ts'
import { untilEqual } from '../../rig/results.ts'
import { Site } from './site.ts'

export async function checkFlink(site: Site, libs: string, strategy: string): Promise<void> {
  const start = ({ cluster }: Site, uid: string, parallelism: number, ...settings: string[]) => {
    const all = [`parallelism.default=${parallelism}`, ...settings]
    return site.startJob(libs, [cluster.bootstrap, strategy, uid, ...all])
  }
  const from = (path: string) => `execution.state-recovery.path=${path}`
  await site.createTopics('input', 'output')
  let savepoint: string
  {
    await using _ = site.feed()
    let job = start(site, 'sink', 2)
    await site.killNodes()
    await job.end('SIGKILL')
    job = start(site, 'sink', 2, from(lastCheckpoint(site)))
    await site.progress()
    job = start(site, 'sink', 3, from(await stop(site, job)))
    await site.progress()
    await site.expectNoFinding()
    savepoint = await stop(site, job)
  }

  // These are the steps of docs/start/from-kafka.md.
  await Site.run(async (target) => {
    for (const words of [['create', site.cluster.bootstrap], ['promote']]) {
      const ended = await runMain(['mirror', ...words, '--yes', '-b', target.cluster.bootstrap])
      assert.equal(ended.code, 0, ended.stderr)
    }
    const skipping = 'execution.state-recovery.ignore-unclaimed-state=true'
    const job = start(target, 'moved-sink', 1, from(savepoint), skipping)
    {
      await using _ = site.feed(target.client)
      await target.progress()
    }
    await untilEqual(target.output, counted(site.written))
    await job.end('SIGKILL')
  })
}

function counted(values: readonly string[]): string[] {
  const counts = new Map<string, number>()
  return values.map((value) => {
    const key = value.split(':')[0]!
    counts.set(key, (counts.get(key) ?? 0) + 1)
    return `${value}:${counts.get(key)}`
  })
}

function lastCheckpoint({ directory }: Site): string {
  const root = join(directory, 'checkpoints')
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((path) => basename(path) === '_metadata')
    .map((path) => join(root, path))
    .sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs)[0]!
}

/** Stops the job with a savepoint, and returns its path. */
async function stop({ directory }: Site, job: JavaProgram): Promise<string> {
  rmSync(join(directory, 'savepoint'), { force: true })
  writeFileSync(join(directory, 'stop'), '')
  await until('the job has stopped', () => !job.isRunning)
  return readFileSync(join(directory, 'savepoint'), 'utf8')
}
