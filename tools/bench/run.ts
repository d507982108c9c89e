/**
 * Runs the benchmarks against Odradek and, on request, against Apache Kafka. Prints a table and
 * writes the results as JSON. To show how noisy the machine was, the output includes a calibration
 * before and after.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { checkedArgs, exitWithUsage, oneOf, POSITIVE, whole } from '../../base/testing/flags.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import type { ServerOptions } from '../rig/processes.ts'
import { PREVIOUS_RELEASE } from '../rig/releases.ts'
import type { ServerGroup } from '../rig/server-group.ts'
import {
  prepareKafkaLibs,
  prepareNode,
  prepareRelease,
  requireCommands,
  Unavailable,
} from '../rig/toolchains.ts'
import { BENCHMARKS, selectBenchmarks } from './benchmarks.ts'
import type { BenchmarkContext, Measured, System } from './harness/benchmark.ts'
import { calibrate } from './harness/measure.ts'
import { fillPageCache, flushPageCache } from './harness/page-cache.ts'
import { repeat } from './harness/repeat.ts'
import { HEADLINE_NODE, HEADLINE_SECONDS, headlineTable } from './headlines.ts'
import { latencyPlot } from './latency-plot.ts'
import { GROUPS } from './wide/wide.ts'

const RUNS = 3
const HELP = `Usage: npm run bench -- [NAME or prefix...] [flags]

  --headlines      Measure the README's table, beside Kafka and on Node.js ${HEADLINE_NODE}
  --peer kafka     Also run each benchmark against Apache Kafka, from its published jars
  --peer previous  Also run it against the nodes of the previous release, built from git
  --build DIR      With --peer previous, use this built checkout instead
  --node MAJOR     Run Odradek on this version of Node.js, which is installed from npm
  --only-peer      Run against the peer only
  --seconds S      Duration of each run (default: 4, or ${HEADLINE_SECONDS} with --headlines)
  --runs N         Repetitions of each benchmark (default: ${RUNS})
  --faults N       Faults per failover benchmark (default: 20 kills, 10 freezes, 10 restarts)
  --scale X        Multiply the number of applications in a churn benchmark (default: 1)
  --heap MB        Heap of each node in a churn benchmark (default: 512)
  --concurrency N  Applications that a churn benchmark runs concurrently (default: up to 64)
  --warm S         Warm Kafka up for S seconds, instead of until its JIT compilers have
                   finished. Odradek is warmed up for as long, but at most for 40 seconds.
  --fresh-memory   Do not fill the page cache first. Untouched memory can double the CPU
                   usage of the first server.
  --group NAME     Run only this group of rows of the benchmark wide, such as codecs
  --short          Run each benchmark for a moment, only to check that it works
  --output FILE    Write the JSON results to FILE (default: a file in the temporary directory)

Benchmarks: BENCHMARKS`

const print = (line: string): void => {
  process.stdout.write(`${line}\n`)
}

function parseFlags() {
  const { values, positionals } = checkedArgs(
    {
      peer: oneOf(['kafka', 'previous']),
      seconds: POSITIVE,
      node: whole(20),
      runs: whole(1),
      faults: whole(1),
      scale: POSITIVE,
      heap: whole(16),
      concurrency: whole(1),
      warm: POSITIVE,
      group: oneOf(Object.keys(GROUPS)),
    },
    {
      allowPositionals: true,
      options: {
        peer: { type: 'string' },
        node: { type: 'string' },
        'only-peer': { type: 'boolean' },
        seconds: { type: 'string' },
        runs: { type: 'string' },
        headlines: { type: 'boolean' },
        faults: { type: 'string' },
        build: { type: 'string' },
        scale: { type: 'string' },
        heap: { type: 'string' },
        concurrency: { type: 'string' },
        warm: { type: 'string' },
        'fresh-memory': { type: 'boolean' },
        group: { type: 'string' },
        short: { type: 'boolean' },
        output: { type: 'string' },
        help: { type: 'boolean' },
      },
    },
  )
  if (values.help === true) {
    print(HELP.replace('BENCHMARKS', BENCHMARKS.map(({ name }) => name).join(' ')))
    process.exit(0)
  }
  const isShort = values.short === true
  const unknown = positionals.find((one) => !BENCHMARKS.some(({ name }) => name.startsWith(one)))
  if (unknown !== undefined) exitWithUsage(`unknown benchmark '${unknown}'; see --help`)
  const hasHeadlines = values.headlines === true
  if (values.build !== undefined && values.peer !== 'previous')
    exitWithUsage('--build requires --peer previous')
  const numberOf = (text: string | undefined) => (text === undefined ? undefined : Number(text))
  const ownNode = process.versions.node.split('.')[0]
  return {
    hasHeadlines,
    isShort,
    warmUpSeconds: isShort ? 1 : numberOf(values.warm),
    peers: peersOf(hasHeadlines ? 'kafka' : values.peer, values['only-peer'] === true),
    benchmarks: selectBenchmarks({ prefixes: positionals, hasHeadlines, isShort }),
    seconds: isShort ? 1 : Number(values.seconds ?? (hasHeadlines ? HEADLINE_SECONDS : 4)),
    warmSeconds: isShort ? 0.5 : 1.5,
    runs: isShort ? 1 : Number(values.runs ?? RUNS),
    fillsPageCache: !isShort && values['fresh-memory'] !== true && process.platform === 'linux',
    faults: isShort ? 1 : numberOf(values.faults),
    churn: {
      scale: numberOf(values.scale),
      heapMb: numberOf(values.heap),
      concurrency: numberOf(values.concurrency),
    },
    group: values.group,
    build: values.build,
    node: Number(values.node ?? (hasHeadlines ? HEADLINE_NODE : ownNode)),
    output: values.output,
  }
}

function peersOf(peer: string | undefined, isAlone: boolean): System[] {
  if (peer === undefined && isAlone) exitWithUsage('--only-peer requires --peer')
  if (peer === undefined) return ['odradek']
  return isAlone ? [peer as System] : ['odradek', peer as System]
}

async function optionsOf(peer: System, nodeMajor: number, build?: string): Promise<ServerOptions> {
  const properties = { 'log.retention.check.interval.ms': '2000' }
  if (peer === 'kafka') return { peer, properties, kafkaLibs: await prepareKafkaLibs() }
  const release = peer === 'previous' && {
    program: build
      ? resolve(build, 'dist/node/odradek.cjs')
      : await prepareRelease(PREVIOUS_RELEASE.commit),
  }
  return { peer: 'odradek', properties, node: await prepareNode(nodeMajor), ...release }
}

function show(value: number): string {
  if (value >= 1000 || Number.isInteger(value)) return Math.round(value).toLocaleString('en-US')
  return value >= 100 ? value.toFixed(0) : value >= 10 ? value.toFixed(1) : value.toPrecision(2)
}

function printMeasured({ row: benchmark, peer, figures, error }: Measured): void {
  if (error !== undefined) {
    print(`${benchmark.padEnd(20)} ${peer.padEnd(8)} failed: ${error}`)
    return
  }
  const lines = new Map<string, string[]>()
  for (const [key, { median, min, max }] of Object.entries(figures)) {
    const label = /^.*: /.exec(key)?.[0] ?? ''
    const range = min === max ? '' : ` (${show(min)} to ${show(max)})`
    const cell = `${key.slice(label.length)} ${show(median)}${range}`
    lines.set(label, [...(lines.get(label) ?? []), cell])
  }
  for (const [label, cells] of lines) {
    print(`${benchmark.padEnd(20)} ${peer.padEnd(8)} ${label}${cells.join(', ')}`)
  }
}

async function printCalibration(when: string): Promise<unknown> {
  const result = await calibrate()
  const crc = show(result.crcMegabytesPerSecond)
  print(`calibration ${when}: CRC-32C ${crc} MB/s, ${show(result.echoesPerSecond)} echoes/s`)
  return result
}

/** Returns whether the load generators can be built. If not, `.ci/search` reports a skip. */
function hasToolchains(): boolean {
  try {
    requireCommands('go', 'java', 'javac', 'mvn', 'zstd')
    return true
  } catch (error) {
    if (!(error instanceof Unavailable)) throw error
    printUnchecked(`the benchmarks, ${error.message}`)
    return false
  }
}

async function main(): Promise<void> {
  const flags = parseFlags()
  if (flags.isShort && !hasToolchains()) return
  const contexts: BenchmarkContext[] = []
  const clusters = new Map<System, ServerGroup>()
  const removeClusters = async () => {
    for (const cluster of clusters.values()) await cluster.remove()
    clusters.clear()
  }
  for (const peer of flags.peers) {
    const options = await optionsOf(peer, flags.node, flags.build)
    const sharedCluster = async (start: () => Promise<ServerGroup>) => {
      if (!clusters.has(peer)) clusters.set(peer, await start())
      return clusters.get(peer)!
    }
    const target = { options, sharedCluster }
    const { seconds, warmSeconds, warmUpSeconds, isShort, faults, churn, group } = flags
    contexts.push({ target, seconds, warmSeconds, warmUpSeconds, isShort, faults, churn, group })
  }
  print(`${cpus().length} cores, ${cpus()[0]?.model ?? ''}, Node ${flags.node}`)
  const filled = flags.fillsPageCache ? fillPageCache() : undefined
  if (filled !== undefined) {
    print(`page cache filled: ${show(filled.bytes / 1e9)} GB in ${show(filled.seconds)} s`)
  }
  const before = await printCalibration('before')
  const results: Measured[] = []
  try {
    for (const benchmark of flags.benchmarks) {
      if (benchmark.usesSharedCluster !== true) await removeClusters()
      for (const measured of await repeat(benchmark, contexts, flags.runs, flushPageCache)) {
        printMeasured(measured)
        results.push(measured)
      }
    }
  } finally {
    await removeClusters()
    filled?.remove()
  }
  const after = await printCalibration('after')
  const file = flags.output ?? join(tmpdir(), `odradek-bench-${Date.now()}.json`)
  mkdirSync(join(file, '..'), { recursive: true })
  const machine = { cores: cpus().length, model: cpus()[0]?.model, node: flags.node }
  const calibration = { before, after }
  writeFileSync(file, `${JSON.stringify({ machine, calibration, results }, undefined, 2)}\n`)
  if (flags.hasHeadlines) print(`\n${headlineTable(results)}\n`)
  const plot = latencyPlot(results)
  if (plot !== undefined) writeFileSync(`${file}.svg`, plot)
  print(`written to ${file}${plot === undefined ? '' : ` and ${file}.svg`}`)
  const failed = results.filter((result) => result.error !== undefined).length
  print(`${results.length - failed} passed, ${failed} failed`)
  process.exit(failed > 0 ? 1 : 0)
}

await main()
