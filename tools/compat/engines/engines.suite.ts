/**
 * Other engines and frameworks give exact results while nodes are killed, and cause no finding.
 * They share one file so that they run in turn, because a starved machine causes findings too.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { Postgres } from '../../rig/postgres.ts'
import { untilEqual } from '../../rig/results.ts'
import {
  COMPAT_SOURCES,
  orSkip,
  prepareEngine,
  prepareJars,
  prepareNest,
  prepareNodeRdkafka,
} from '../../rig/toolchains.ts'
import { checkDebezium } from './debezium.ts'
import { checkFlink } from './flink.ts'
import { Site } from './site.ts'
import { checkSpark } from './spark.ts'

/** Runs a Node.js program that copies the topic `input` to `output`. */
async function copyWith(site: Site, ...command: string[]): Promise<void> {
  await site.createTopics('input', 'output')
  const child = spawn(process.execPath, [...command, site.cluster.bootstrap])
  const program = {
    output: '',
    async [Symbol.asyncDispose]() {
      if (child.kill('SIGKILL')) await once(child, 'close')
    },
  }
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      program.output += chunk
    })
  }
  site.programs.push(program)
  await using _ = site.feed()
  await site.killNodes()
  await site.expectNoFinding()
}

describe('tools/compat/engines', function () {
  this.timeout(1_500_000)

  for (const strategy of ['INCREMENTING', 'POOLING']) {
    it(`Flink counts exactly once with the naming strategy ${strategy}`, async function () {
      const libs = await orSkip(this, prepareEngine('flink'))
      await Site.run((site) => checkFlink(site, libs, strategy))
    })
  }

  it('Debezium routes an outbox exactly once', async function () {
    const libs = await orSkip(this, prepareJars('engines/debezium/pom.xml'))
    await using db = await orSkip(this, Postgres.create())
    await Site.run((site) => checkDebezium(site, libs, db))
  })

  it('Spark reads transactional and compacted topics exactly once', async function () {
    const libs = await orSkip(this, prepareEngine('spark'))
    await Site.run((site) => checkSpark(site, libs))
  })

  it('node-rdkafka copies a topic exactly once', async function () {
    const installed = await orSkip(this, prepareNodeRdkafka())
    await Site.run(async (site) => {
      await copyWith(site, join(COMPAT_SOURCES, 'engines/node-rdkafka/copy.mjs'), installed)
      await untilEqual(site.output, site.written)
    })
  })

  it('NestJS handles events and requests at least once', async function () {
    const program = await orSkip(this, prepareNest())
    await Site.run(async (site) => {
      await site.createTopics('echo', 'echo.reply')
      await copyWith(site, program)
      await untilEqual(async () => [...new Set(await site.output())], site.written)
    })
  })
})
