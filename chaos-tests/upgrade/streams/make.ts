/**
 * Records the stream fixture of the current code, or of one of `STREAM_RELEASES`. A second release
 * takes over from the first on another machine. The release script runs this program.
 *
 *   node chaos-tests/upgrade/streams/make.ts FILE [RELEASE [RELEASE]]
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../../base/testing/until.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import * as current from '../../../libraries/streams/app.ts'
import { inputsOf } from '../../../libraries/streams/graph/definition.ts'
import { committedPositions } from '../../../libraries/streams/predecessors.ts'
import { prepareRelease } from '../../../tools/rig/toolchains.ts'
import { type Files, readFiles } from '../fixture.ts'
import { clientOf } from '../node.ts'
import { STREAM_RELEASES, Stage, type StreamFixture, writeStreamFixture } from './fixture.ts'
import { appOf, FIRST_MS, INPUTS, type Library } from './program.ts'

const HOUR_MS = 3_600_000
/** Long enough for the records in the repartition topics to be processed too. */
const SETTLE_MS = 4000
/** Reserved disk space, and the messages of LevelDB. */
const UNNEEDED = /\/(reserve\/.*|\.reserve-.*|LOG(\.old)?)$/

function neededFiles(directory: string): Files {
  const files = Object.entries(readFiles(directory))
  return Object.fromEntries(files.filter(([path]) => !UNNEEDED.test(path)))
}

async function libraryOf(commit: string): Promise<Library> {
  const root = join(await prepareRelease(commit), '../../..')
  const entry = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).exports['./streams']
  return import(join(root, (entry.import ?? entry).default))
}

async function awaitInput(stage: Stage, isBasic: boolean): Promise<void> {
  const app = appOf(current, { isBasic })
  const cluster = clientOf(Number(stage.cluster.brokers[0]!.split(':')[1]))
  const fetcher = new Fetcher(cluster, { startAt: 'earliest' })
  const isRead = async () => {
    const positions = await committedPositions(cluster, app)
    for (const { name, partitions } of INPUTS.filter((one) => inputsOf(app).includes(one.name))) {
      for (let partition = 0; partition < partitions; partition++) {
        const own = positions.find((one) => one.topic === name && one.partition === partition)
        if (own?.offset !== (await fetcher.offset(name, partition, 'latest'))) return false
      }
    }
    return true
  }
  await until('the input is processed', isRead, { timeoutMs: 60_000, intervalMs: 250 })
  await cluster.close()
  await sleep(SETTLE_MS)
}

async function make(first: Library, last: Library): Promise<StreamFixture> {
  const isBasic = !('sliding' in first)
  const stage = await Stage.start(FIRST_MS + HOUR_MS)
  const options = { brokers: stage.cluster.brokers, state: stage.state }
  try {
    for (const [round, library] of [first, last].entries()) {
      if (library !== first) rmSync(stage.state, { recursive: true })
      await stage.send(round)
      const running = await appOf(library, { isBasic, ignoresCity: true }).start(options)
      await awaitInput(stage, isBasic).finally(() => running.close())
    }
    // The failure leaves unprocessed records in a repartition topic.
    await stage.send(2)
    const blocked = appOf(last, { isBasic, ignoresCity: true, isBlocked: true })
    await assert.rejects(async () => (await blocked.start(options)).finished, /blocked/)
    await stage.stop()
    const [cluster, state] = [neededFiles(stage.data), neededFiles(stage.state)]
    return { isBasic, stoppedMs: Date.now(), cluster, state }
  } finally {
    await stage.remove()
  }
}

const [file, ...names] = process.argv.slice(2)
const releases = names.flatMap((name) => STREAM_RELEASES.filter((one) => one.name === name))
if (file === undefined || releases.length < names.length || names.length > 2) {
  const all = STREAM_RELEASES.map(({ name }) => name).join('|')
  process.stderr.write(`usage: node chaos-tests/upgrade/streams/make.ts FILE [${all}]...\n`)
  process.exit(2)
}
const [first = current, last = first] = await Promise.all(
  releases.map(({ commit }) => libraryOf(commit)),
)
writeStreamFixture(await make(first, last), file)
