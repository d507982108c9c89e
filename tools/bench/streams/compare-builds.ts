/**
 * Compares the CPU time of the libraries with that of another build, such as the last release.
 * The builds take turns, so that a change in the machine's speed affects both.
 *
 *     node tools/bench/streams/compare-builds.ts DIRECTORY [--runs N] [--cases json,fill]
 *     node tools/bench/streams/compare-builds.ts --short
 *
 * The cases q0 to q22 are the Nexmark queries, which run only if they are named.
 * DIRECTORY is a checkout in which `npm run build` has run. A ratio above 1 means that this build
 * is faster. The exit code is 1 if any ratio is below 0.9. `--short` only checks that the cases
 * work, by running each of them and one query once on this build.
 */

import { execFile } from 'node:child_process'
import { join, resolve } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { moduleIn } from '../../rig/checkouts.ts'
import { startServer } from '../../rig/processes.ts'
import type { LibraryWork } from '../clients/library-work.ts'
import { spread } from '../harness/measure.ts'
import { measureNexmark, onOneCore } from './nexmark.ts'
import { QUERIES, type Query } from './nexmark-queries.ts'
import { fillCpuSeconds } from './streams-state.ts'

interface Case {
  readonly unit: string
  /** The number of measurements in each run. */
  readonly repeats: number
  /** Whether the builds run concurrently on one core, so that changes in its speed affect both. */
  readonly isConcurrent?: boolean
  /** Returns the CPU time of the build in a directory. */
  measure(root: string): Promise<number>
}

const ROOT = join(import.meta.dirname, '../../../')
const RATIO_MIN = 0.9
const KEYS = 1_000_000
const NEXMARK_SECONDS = 6
const LIBRARY_WORK = join(import.meta.dirname, '../clients/library-work.ts')
/** Import by package name, as an application would. */
const PACKAGE = 'odradek/streams'
/** The first import starts Node's loader, as an application's own code would. */
const IMPORT = `
  await import('./package.json', { with: { type: 'json' } })
  const before = process.cpuUsage()
  await import('${PACKAGE}')
  const { user, system } = process.cpuUsage(before)
  console.log((user + system) / 1000)`

const programIn = (root: string, name: string) => moduleIn(root, `tools/bench/streams/${name}`)

async function outputOf(root: string, args: readonly string[]) {
  return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: root })).stdout)
}

function driverCase(work: string): Case {
  const measure = async (root: string) => {
    const results = await outputOf(root, [programIn(root, 'streams-driver-work'), work])
    return 1e6 / results[`${work} records/CPU-s`]
  }
  return { unit: 'µs/record', repeats: 1, measure }
}

function nexmarkCase(query: Query): Case {
  const measure = async (root: string) => {
    const command = [process.execPath, programIn(root, 'nexmark-work')]
    const results = await measureNexmark(command, query, NEXMARK_SECONDS)
    return 1e6 / Number(results['records/CPU-s'])
  }
  return { unit: 'µs/record', repeats: 1, isConcurrent: true, measure }
}

/** The same program uses each build's libraries, against a node of this build. */
function libraryCase(work: LibraryWork): Case {
  const measure = async (root: string) => {
    const properties = { 'num.partitions': '6', 'group.initial.rebalance.delay.ms': '0' }
    const server = await startServer({ peer: 'odradek', properties })
    try {
      const command = [process.execPath, LIBRARY_WORK, root, server.bootstrap, work]
      const [name, ...args] = onOneCore(command)
      return Number((await promisify(execFile)(name!, args, { cwd: server.directory })).stdout)
    } finally {
      await server.remove()
    }
  }
  return { unit: 'µs/record', repeats: 1, isConcurrent: true, measure }
}

const CASES: Readonly<Record<string, Case>> = {
  import: {
    unit: 'ms',
    repeats: 10,
    measure: (root) => outputOf(root, ['--input-type=module', '--eval', IMPORT]),
  },
  json: driverCase('json'),
  count: driverCase('count'),
  each: driverCase('each'),
  fill: {
    unit: 's',
    repeats: 1,
    measure: (root) => fillCpuSeconds(programIn(root, 'streams-program'), KEYS),
  },
  send: libraryCase('send'),
  consume: libraryCase('consume'),
  'small-fetches': libraryCase('small-fetches'),
  queue: libraryCase('queue'),
  'keys-1000': libraryCase('keys-1000'),
  'keys-75000': libraryCase('keys-75000'),
  ...Object.fromEntries(Object.keys(QUERIES).map((query) => [query, nexmarkCase(query as Query)])),
}

function textOf(times: readonly number[], unit: string): string {
  const { median, min, max } = spread(times)
  return `${median.toFixed(1)} ${unit} (${min.toFixed(1)} to ${max.toFixed(1)})`.padEnd(38)
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    runs: { type: 'string', default: '5' },
    cases: { type: 'string' },
    short: { type: 'boolean' },
  },
})
const runs = Number(values.runs)
const names = values.cases?.split(',') ?? Object.keys(CASES).filter((name) => !(name in QUERIES))
const isValid = Number.isInteger(runs) && runs > 0 && names.every((n) => Object.hasOwn(CASES, n))
if (positionals.length !== (values.short ? 0 : 1) || !isValid) {
  const cases = Object.keys(CASES).join(',')
  process.stderr.write(`Usage: compare-builds.ts DIRECTORY [--runs N] [--cases ${cases}]\n`)
  process.exit(2)
}

if (values.short) {
  for (const name of [...names, 'q0']) {
    const { unit, measure } = CASES[name]!
    const time = await measure(ROOT)
    if (!Number.isFinite(time)) throw new Error(`the case ${name} has no result`)
    process.stdout.write(`${name.padEnd(15)}${time.toFixed(1)} ${unit}\n`)
  }
  process.exit(0)
}

process.stdout.write(`${'case'.padEnd(15)}${'this build'.padEnd(38)}${'other'.padEnd(38)}ratio\n`)
for (const name of names) {
  const { unit, repeats, isConcurrent = false, measure } = CASES[name]!
  const own = { root: ROOT, times: [] as number[] }
  const other = { root: resolve(positionals[0]!), times: [] as number[] }
  for (let run = 0; run < runs * repeats; run++) {
    const builds = run % 2 === 0 ? [own, other] : [other, own]
    const add = async ({ root, times }: typeof own) => times.push(await measure(root))
    if (isConcurrent) await Promise.all(builds.map(add))
    else for (const build of builds) await add(build)
  }
  const ratio = spread(own.times.map((time, run) => other.times[run]! / time)).median
  if (ratio < RATIO_MIN) process.exitCode = 1
  const columns = [own, other].map(({ times }) => textOf(times, unit)).join('')
  process.stdout.write(`${name.padEnd(15)}${columns}${ratio.toFixed(2)}\n`)
}
