/*
 * The tests are tested: `npm run chaos:bugs -- [--seeds N] [--bug PART-OF-NAME,...] [--pace NAME]`
 * makes each deliberate bug in a copy of dist/, runs seeds until one fails that passes without it, or the
 * test that the bug names, and prints the table for docs/testing.md. Runs are crowded and short when no pace is named.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { BUGS, type Bug } from './bugs.ts'
import { paceNamed } from './runner/paces.ts'
import type { PlanOptions } from './runner/plan.ts'
import { planOfSeed } from './runner/run-seed.ts'
import { SimThread } from './runner/threads.ts'

const DIST = join(dirname(fileURLToPath(import.meta.url)), '../..')
const SAFETY_MS = 8000
/** Short: what is looked for happens under faults. */
const LIVENESS_MS = 2000

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '200' },
    from: { type: 'string', default: '1' },
    bug: { type: 'string', default: '' },
    pace: { type: 'string' },
  },
})
const LENGTH: PlanOptions =
  values.pace === undefined
    ? { safetyMs: SAFETY_MS, livenessMs: LIVENESS_MS }
    : { pace: paceNamed(values.pace) }

/** The product has changed under the table of bugs. */
class OutOfDate extends Error {
  override readonly name = 'OutOfDate'
}

interface Finding {
  readonly seed: number
  readonly checker: string
}

/** The checker that complains of a seed first; undefined: all promises were kept. */
async function complaint(thread: SimThread, bug: Bug, seed: number): Promise<string | undefined> {
  const { nodes = 3, faults } = bug
  const options = { nodes, ...LENGTH }
  const plan = planOfSeed(seed, faults === undefined ? options : { ...options, faults })
  const { violations } = await thread.run({ ...plan, isCoreOnly: false })
  return violations[0]?.checker
}

/** Throws OutOfDate. Returns the text of the file without the bug. */
function plant(path: string, { file, find, replace }: Bug): string {
  const text = readFileSync(path, 'utf8')
  const count = text.split(find).length - 1
  if (count !== 1) throw new OutOfDate(`its line is ${count} times in ${file}`)
  writeFileSync(
    path,
    text.replace(find, () => replace),
  )
  return text
}

/** Seeds that fail anyway prove nothing: `sound` is the product as it is. */
async function find(copy: string, bug: Bug, sound: SimThread): Promise<Finding | undefined> {
  const path = join(copy, 'dist', bug.file)
  const text = plant(path, bug)
  const thread = new SimThread(pathToFileURL(join(copy, 'dist/chaos-tests/sim/runner/threads.js')))
  try {
    const from = Number(values.from)
    for (let seed = from; seed < from + Number(values.seeds); seed++) {
      const checker = await complaint(thread, bug, seed)
      if (checker === undefined) continue
      const without = await complaint(sound, bug, seed)
      if (without === undefined) return { seed, checker }
      process.stderr.write(`${bug.name}: seed ${seed} fails without it too: ${without}\n`)
    }
    return undefined
  } finally {
    await thread.close()
    writeFileSync(path, text)
  }
}

/** Does the test of the bug fail with it, and only with it? */
function isCaught(copy: string, bug: Bug, test: string): boolean {
  const passes = () => {
    const options = [
      '--no-config',
      '--require',
      'dist/tools/test/leak-check.js',
      '--timeout',
      '60000',
    ]
    const mocha = join(copy, 'node_modules/mocha/bin/mocha.js')
    const { status } = spawnSync(process.execPath, [mocha, ...options, `dist/${test}`], {
      cwd: copy,
    })
    return status === 0
  }
  const text = plant(join(copy, 'dist', bug.file), bug)
  const hasPassed = passes()
  writeFileSync(join(copy, 'dist', bug.file), text)
  return !hasPassed && passes()
}

async function rowOf(
  copy: string,
  bug: Bug,
  sound: SimThread,
): Promise<{ by: string; seeds: string }> {
  try {
    if (bug.test !== undefined) {
      const name = bug.test.replace('.js', '.ts')
      return isCaught(copy, bug, bug.test)
        ? { by: `\`${name}\``, seeds: '' }
        : { by: `${name} does not find it`, seeds: '-' }
    }
    const finding = await find(copy, bug, sound)
    if (finding === undefined) return { by: `nothing within ${values.seeds} seeds`, seeds: '-' }
    return { by: `\`${finding.checker}\``, seeds: `${finding.seed - Number(values.from) + 1}` }
  } catch (error) {
    if (error instanceof OutOfDate) return { by: error.message, seeds: '-' }
    throw error
  }
}

async function main(): Promise<number> {
  // Each bug has a thread of its own for a few seeds, and V8 would compile for longer than it saves:
  // of functions that take little over from others, a new thread's first seeds cost 15 % less.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100')
  const copy = mkdtempSync(join(tmpdir(), 'odradek-bugs-'))
  const parts = values.bug.split(',')
  const sound = new SimThread()
  let missed = 0
  try {
    cpSync(DIST, join(copy, 'dist'), { recursive: true })
    symlinkSync(join(DIST, '../node_modules'), join(copy, 'node_modules'))
    cpSync(join(DIST, '../proto'), join(copy, 'proto'), { recursive: true })
    writeFileSync(join(copy, 'package.json'), '{"type":"module"}\n')
    process.stdout.write('| bug | found by | seeds | core s |\n|---|---|---|---|\n')
    for (const bug of BUGS.filter(({ name }) => parts.some((part) => name.includes(part)))) {
      const before = process.cpuUsage()
      const row = await rowOf(copy, bug, sound)
      const { user, system } = process.cpuUsage(before)
      if (row.seeds === '-') missed++
      const coreSeconds = bug.test === undefined ? ((user + system) / 1e6).toFixed(0) : ''
      process.stdout.write(`| ${bug.name} | ${row.by} | ${row.seeds} | ${coreSeconds} |\n`)
    }
  } finally {
    await sound.close()
    rmSync(copy, { recursive: true, force: true })
  }
  return missed
}

process.exitCode = (await main()) === 0 ? 0 : 1
