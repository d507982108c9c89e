/**
 * Runs real nodes under real faults. Producers, consumers, groups, transactions and a queue run
 * while one fault at a time is injected. At the end all data is read back, and the simulation's
 * checkers verify the history.
 * Each run writes a folder with the fault schedule, the history, the node logs and an HTML report.
 *
 *   npm run chaos:cluster -- --minutes 5 --faults kill,pause,restart [--seed S] [--nodes N]
 *   npm run chaos:cluster -- --preset mixes
 *   npm run chaos:cluster -- --help
 */

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stackOf } from '../../base/errors.ts'
import { shareCompileCache } from '../../base/testing/build.ts'
import { checkedArgs, exitWithUsage, POSITIVE, whole } from '../../base/testing/flags.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import type { ServerProcess } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { checkAll } from '../checkers/all.ts'
import { endOfLoad, gapsOf, lengthOf, longestOf, writesByPartition } from '../checkers/gaps.ts'
import { groupExpiry } from '../checkers/groups.ts'
import type { Evidence } from '../checkers/guarantees.ts'
import { entriesOf, serialize, type Violation } from '../checkers/history.ts'
import { counted, duration } from '../report/format.ts'
import { reportPage } from '../report/page.ts'
import { summarize, summaryText } from '../report/summary.ts'
import { ClusterRun, TARGETS } from './cluster-run.ts'
import { CLUSTER_FAULTS, rulesFileOf, TIER_0_NAMES } from './faults.ts'
import { ABILITIES, type Ability, cleanUp, faketimeLibrary, LoopDisk, whyNot } from './machine.ts'
import { clockFileOf } from './machine-faults.ts'
import { runInParallel } from './parallel-runs.ts'
import { ABOUT_PRESETS, PRESETS, runsOf } from './presets.ts'
import { checkedFaultCount, LASTING_FAULTS, lagging, stalls } from './progress.ts'
import type { ClusterFault } from './stage.ts'

const DISK_MEGABYTES = 768
const SHOWN = 20
/** The longest time without a progress line. */
const SILENCE_MS = 5000
/** Check retention often, so that even a brief clock fault can trigger a deletion. */
const RETENTION = {
  'log.retention.check.interval.ms': '500',
  'offsets.retention.check.interval.ms': '500',
}
/** The guarantees that the workload exercises, and that can be checked from outside the nodes. */
const CHECKABLE = [
  ...['lost-write', 'duplicate', 'producer-order', 'inconsistent-offsets', 'int-nonmonotonic-poll'],
  ...['torn-transaction', 'zombie', 'lost-job', 'double-owner', 'offset-commit-regress'],
  ...['wrong-search', 'two-leaders', 'no-progress', 'run'],
]
/** The environment variable that tells a process that it runs in its own network namespace. */
const INSIDE = 'CHAOS_NAMESPACE'

const print = (line: string): void => {
  process.stdout.write(`${line}\n`)
}

function help(): void {
  print('usage: npm run chaos:cluster -- [--minutes M] [--count N] [--faults NAME,...|tier0|all]')
  print('  [--seed S] [--nodes N] [--targets leader,follower,controller,coordinator,any]')
  print('  [--groups N] [--stranger] [--out DIRECTORY] [--preset NAME]')
  print('--stranger: also run a kafkajs workload')
  print('--parallel N: execute N runs of a preset concurrently; --only K: execute only run K\n')
  print('Presets (each is a series of runs):')
  for (const name of PRESETS) print(`  ${name.padEnd(16)} ${ABOUT_PRESETS[name]}`)
  print('Faults:')
  const reasons = new Map(ABILITIES.map((ability) => [ability, whyNot(ability)]))
  for (const { name, about, needs } of CLUSTER_FAULTS) {
    const reason = needs === undefined ? undefined : reasons.get(needs)
    const tier = needs === undefined ? '' : ` (${needs})`
    print(
      `  ${name.padEnd(16)} ${about}${tier}${reason === undefined ? '' : `: skipped: ${reason}`}`,
    )
  }
}

function parseFlags(words: readonly string[]) {
  const { values } = checkedArgs(
    {
      parallel: whole(0),
      only: whole(1),
      minutes: POSITIVE,
      count: whole(1),
      nodes: whole(1),
      groups: whole(0),
      seed: whole(0),
    },
    {
      args: [...words],
      options: {
        preset: { type: 'string' },
        parallel: { type: 'string' },
        only: { type: 'string' },
        minutes: { type: 'string', default: '1' },
        count: { type: 'string', default: '1000000' },
        faults: { type: 'string', default: 'kill,pause,restart' },
        targets: { type: 'string', default: TARGETS.join(',') },
        nodes: { type: 'string', default: '3' },
        groups: { type: 'string', default: '1' },
        stranger: { type: 'boolean', default: false },
        out: { type: 'string' },
        seed: { type: 'string' },
        help: { type: 'boolean', default: false },
      },
    },
  )
  const { chosen, skipped } = choose(values.faults)
  const seed = Number(values.seed ?? Date.now() % 1_000_000)
  return {
    faults: chosen,
    skipped,
    targets: values.targets.split(',').map((name) => known(TARGETS, name, 'target')),
    minutes: Number(values.minutes),
    count: Number(values.count),
    nodes: Number(values.nodes),
    groups: Number(values.groups),
    hasStranger: values.stranger,
    seed,
    out: values.out,
    folder: values.out ?? join('dist', 'chaos', `cluster-${seed}`),
    isHelp: values.help,
    words,
    preset: values.preset === undefined ? undefined : known(PRESETS, values.preset, 'preset'),
    parallel: Number(values.parallel ?? '0'),
    only: values.only === undefined ? undefined : Number(values.only),
  }
}
type Flags = ReturnType<typeof parseFlags>

function known<T extends string>(all: readonly T[], name: string, what: string): T {
  const found = all.find((one) => one === name)
  return found ?? exitWithUsage(`unknown ${what} '${name}'; expected one of: ${all.join(', ')}`)
}

/** Resolves fault and tier names. Faults that this machine does not support are skipped. */
function choose(text: string): { chosen: ClusterFault[]; skipped: Map<string, string> } {
  const all = CLUSTER_FAULTS.map(({ name }) => name)
  const names = text.split(',').flatMap((name) => {
    if (name === 'all') return all
    return name === 'tier0' ? TIER_0_NAMES : [known(all, name, 'fault')]
  })
  const reasons = new Map<Ability, string | undefined>()
  const skipped = new Map<string, string>()
  const chosen = CLUSTER_FAULTS.filter(({ name, needs }) => {
    if (!names.includes(name)) return false
    if (needs === undefined) return true
    if (!reasons.has(needs)) reasons.set(needs, whyNot(needs))
    const reason = reasons.get(needs)
    if (reason !== undefined) skipped.set(name, reason)
    return reason === undefined
  })
  return { chosen, skipped }
}

function environmentFor(faults: readonly ClusterFault[]) {
  const hasClocks = faults.some(({ needs }) => needs === 'faketime')
  return (directory: string): Record<string, string> => {
    // The thread pool size matches node/odradek.cts.
    const storage = { STORAGE_FAULTS: rulesFileOf({ directory }), UV_THREADPOOL_SIZE: '16' }
    if (!hasClocks) return storage
    const file = clockFileOf({ directory })
    writeFileSync(file, '+0')
    return {
      ...storage,
      LD_PRELOAD: faketimeLibrary()!,
      FAKETIME_TIMESTAMP_FILE: file,
      FAKETIME_NO_CACHE: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    }
  }
}

/** Mounts a loop device at each node's data directory, if a selected fault needs one. */
function makeDisks(group: ServerGroup, flags: Flags): Map<ServerProcess, LoopDisk> {
  const disks = new Map<ServerProcess, LoopDisk>()
  if (!flags.faults.some(({ needs }) => needs === 'mounts')) return disks
  for (const node of group.nodes) {
    const image = join(node.directory, 'image')
    disks.set(node, new LoopDisk(image, node.dataDirectory, DISK_MEGABYTES))
  }
  return disks
}

function commit(): string {
  const git = spawnSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' })
  return git.status === 0 ? git.stdout.trim() : 'unknown'
}

interface Outcome {
  readonly run: ClusterRun
  readonly group: ServerGroup
  readonly evidence: Evidence
}

/** Runs the checkers, also on the history of a run that ended early with `failures`. */
function check(flags: Flags, run: ClusterRun, failures: readonly Violation[]): Evidence {
  const { schedule, recorder } = run
  const expiry = groupExpiry(Number(RETENTION['offsets.retention.check.interval.ms']))
  const history = [expiry, ...recorder.entries]
  const isTolerable = (name: string) =>
    flags.nodes >= 3 && !flags.faults.some((fault) => fault.name === name && fault.isOutage)
  const violations = [...failures, ...checkAll(history), ...stalls(history, isTolerable)]
  const { summary: throughput, violations: late } = lagging(history)
  if (throughput !== '') print(throughput)
  // The throughput ratio is only meaningful when no other kind of fault was injected.
  const isLasting = flags.faults.every(({ name }) => name in LASTING_FAULTS)
  if (isLasting) violations.push(...late)
  const observed = {
    run: schedule.length,
    progress: schedule.length,
    'no-progress': checkedFaultCount(history, isTolerable),
  }
  const checkable = isLasting ? [...CHECKABLE, 'progress'] : CHECKABLE
  return { history, violations, observed, checkable }
}

function writeReport(flags: Flags, { run, group, evidence }: Outcome): void {
  const { violations } = evidence
  const { folder, seed } = flags
  const { entries } = run.recorder
  mkdirSync(folder, { recursive: true })
  const report = {
    seed,
    commit: commit(),
    flags: flags.words,
    skipped: Object.fromEntries(flags.skipped),
    ...recordsOf(run),
    schedule: run.schedule,
    violations,
  }
  writeFileSync(join(folder, 'run.json'), `${JSON.stringify(report, null, 2)}\n`)
  writeFileSync(join(folder, 'history.jsonl'), serialize(entries))
  const lines = violations.map(({ checker, message }) => `${checker}: ${message}\n`)
  writeFileSync(join(folder, 'violations.txt'), lines.join(''))
  const title = `${counted(flags.nodes, 'real node')}, seed ${seed}, commit ${report.commit}`
  const details = { title, command: commandOf(flags), durationMs: run.recorder.nowMs }
  writeFileSync(join(folder, 'report.html'), reportPage({ ...evidence, ...details }))
  for (const [at, node] of group.nodes.entries()) {
    if (existsSync(node.logFile)) copyFileSync(node.logFile, join(folder, `node-${at + 1}.log`))
  }
}

/** Returns the command that repeats this one run, even if it is part of a preset. */
function commandOf({ words, seed }: Flags): string {
  const own = words.join(' ').replaceAll(/ ?--(preset|parallel|only|seed|out)[ =]\S+/g, '')
  return `npm run chaos:cluster -- ${`${own} --seed ${seed}`.trim()}`
}

function recordsOf(run: ClusterRun): { batches: number; records: number } {
  const sends = entriesOf(run.recorder.entries, 'send').filter(({ outcome }) => outcome === 'ok')
  const records = sends.reduce((sum, send) => sum + send.values.length, 0)
  return { batches: sends.length, records }
}

function recoveryLines({ recorder: { entries }, schedule }: ClusterRun): string {
  const endMs = endOfLoad(entries)
  const partitions = [...writesByPartition(entries).values()]
  const gap = longestOf(partitions.flatMap((writes) => gapsOf(writes, endMs)))
  const syncMs = Math.max(0, ...schedule.map(({ wholeAfterMs }) => wholeAfterMs ?? Infinity))
  const syncTime = syncMs < Infinity ? duration(syncMs) : 'unknown'
  return (
    `Longest gap in the writes of a partition: ${gap ? duration(lengthOf(gap)) : 'none'}\n` +
    `Longest time from the end of a fault to full ISRs: ${syncTime}`
  )
}

/** Formats the line printed after each fault: elapsed time, record count and the fault. */
function progressLine(run: ClusterRun, line: string): string {
  const seconds = `${(run.recorder.nowMs / 1000).toFixed(0)} s`.padStart(6)
  return `${seconds} ${String(recordsOf(run).records).padStart(8)} records · ${line}`
}

interface Played {
  readonly violations: readonly Violation[]
  readonly records: number
  readonly faults: number
}

/** The nodes run from their sources, and one that is killed writes no compile cache. */
function fillCompileCache(): void {
  shareCompileCache()
  execFileSync(process.execPath, [join(import.meta.dirname, '../../cli/server/node-process.ts')])
}

async function play(flags: Flags): Promise<Played> {
  fillCompileCache()
  const group = await ServerGroup.prepare({
    count: flags.nodes,
    peer: 'odradek',
    isLinked: true,
    isDamaged: flags.faults.some(({ name }) => name === 'flip' || name.endsWith('-error')),
    properties: RETENTION,
    environmentOf: environmentFor(flags.faults),
    runtimeArguments: ['--import', new URL('storage-faults.ts', import.meta.url).href],
  })
  const names = flags.faults.map(({ name }) => name).join(', ')
  print(`seed ${flags.seed}, ${flags.nodes} nodes, up to ${flags.minutes} min, faults: ${names}`)
  const failures: Violation[] = []
  let heartbeat: NodeJS.Timeout | undefined
  try {
    const disks = makeDisks(group, flags)
    await group.start()
    const onProgress = (line: string) => {
      print(progressLine(run, line))
      heartbeat?.refresh()
    }
    heartbeat = setInterval(() => onProgress('running'), SILENCE_MS)
    const run: ClusterRun = new ClusterRun(group, { ...flags, disks, onProgress })
    try {
      await run.play()
      if (run.schedule.length === 0) {
        const message = 'no fault was injected; raise --minutes, or check --nodes and --targets'
        failures.push({ checker: 'run', message })
      }
    } catch (error) {
      failures.push({ checker: 'run', message: stackOf(error) })
    }
    clearInterval(heartbeat)
    print('checking the history')
    const evidence = check(flags, run, failures)
    const { violations } = evidence
    print(summaryText(summarize(evidence)))
    print(recoveryLines(run))
    writeReport(flags, { run, group, evidence })
    await run.close()
    for (const { checker, message } of violations.slice(0, SHOWN)) {
      print(`FAIL seed ${flags.seed} ${checker}: ${message}`)
    }
    print(join(flags.folder, 'report.html'))
    return { violations, records: recordsOf(run).records, faults: run.schedule.length }
  } finally {
    clearInterval(heartbeat)
    await Promise.all(group.nodes.map((node) => node.kill()))
    cleanUp()
    await group.remove()
  }
}

function notStarted(error: unknown): Played {
  const message = stackOf(error)
  print(`FAIL the run did not start: ${message}`)
  return { violations: [{ checker: 'run', message }], records: 0, faults: 0 }
}

/** Expands a preset into its runs. Without a preset there is a single run. */
function runs(flags: Flags): Flags[] {
  const { preset, seed, words } = flags
  if (preset === undefined) return [flags]
  const all = new Map(CLUSTER_FAULTS.map((fault) => [fault.name, fault.needs]))
  const reasons = new Map(ABILITIES.map((ability) => [ability, whyNot(ability)]))
  const canDo = (name: string) => {
    const needs = all.get(name)
    return needs === undefined || reasons.get(needs) === undefined
  }
  if (preset === 'mixes') {
    for (const [name, needs] of all) {
      if (!canDo(name)) printUnchecked(`${name}: ${reasons.get(needs!)}`)
    }
  }
  return runsOf(preset, seed, canDo).map((first, at) => {
    const own = parseFlags([...first, ...words, '--seed', String(seed + at)])
    // Give each run its own output folder.
    return { ...own, folder: own.out === undefined ? own.folder : join(own.out, `run-${at + 1}`) }
  })
}

/** Executes each run in a child process, which selects its run of the preset with `--only`. */
async function mainOfMany(first: Flags, all: readonly Flags[]): Promise<number> {
  const seed = ['--seed', String(first.seed), '--parallel', '0']
  const sum = await runInParallel({
    runs: all.map(({ folder }, at) => {
      return { args: [...first.words, ...seed, '--only', String(at + 1)], folder }
    }),
    concurrency: first.parallel,
    program: process.argv[1]!,
    print,
  })
  print(`${sum.faults} faults, ${sum.records} records acknowledged`)
  print(`${sum.passed} passed, ${sum.failed} failed`)
  return sum.failed === 0 ? 0 : 1
}

async function main(all: readonly Flags[]): Promise<number> {
  const count = { passed: 0, failed: 0, skipped: 0, records: 0, faults: 0 }
  for (const flags of all) {
    for (const [name, reason] of flags.skipped) printUnchecked(`${name}: ${reason}`)
    if (flags.faults.length === 0) {
      count.skipped++
      continue
    }
    const { violations, records, faults } = await play(flags).catch(notStarted)
    count.records += records
    count.faults += faults
    if (violations.length === 0) count.passed++
    else count.failed++
  }
  const { passed, failed, skipped, records, faults } = count
  if (all.length > 1) print(`${faults} faults, ${records} records acknowledged`)
  const left = skipped === 0 ? '' : `, ${skipped} skipped`
  print(`${passed} passed, ${failed} failed${left}`)
  return failed === 0 ? 0 : 1
}

/** Re-executes this program in a temporary network namespace. */
async function inside(): Promise<number> {
  const program = [process.execPath, ...process.argv.slice(1)]
  const script = 'ip link set lo up && exec "$@"'
  const child = spawn('unshare', ['--net', 'sh', '-c', script, 'sh', ...program], {
    stdio: 'inherit',
    env: { ...process.env, [INSIDE]: '1' },
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal))
  return await new Promise((resolve) => child.once('exit', (code) => resolve(code ?? 1)))
}

const flags = parseFlags(process.argv.slice(2))
if (flags.isHelp) help()
else {
  const series = runs(flags)
  if (flags.only !== undefined && flags.only > series.length) {
    exitWithUsage(`--only must be from 1 to ${series.length}, not ${flags.only}`)
  }
  if (flags.parallel > 0 && series.length > 1) process.exit(await mainOfMany(flags, series))
  const all = flags.only === undefined ? series : series.slice(flags.only - 1, flags.only)
  const needsNamespace = all.some(({ faults }) => faults.some(({ needs }) => needs === 'packets'))
  if (needsNamespace && process.env[INSIDE] === undefined) process.exit(await inside())
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(130))
  process.exit(await main(all))
}
