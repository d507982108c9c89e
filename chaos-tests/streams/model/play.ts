/** Compares a random program under a random schedule with the reference interpreter. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import { app, type Builder } from '../../../libraries/streams/app.ts'
import { plansOf } from '../../../libraries/streams/tasks/plan.ts'
import { Bench, START_MS } from './bench.ts'
import { AFTER_SNAPSHOT, DEAD, KEYS, Program, results, type Setting } from './programs.ts'
import { type InputRecord, Interpreter } from './reference.ts'
import { withWrongTimes } from './wrong-times.ts'

/** Far enough from 1970 that no window is cut off there. */
const FIRST_MS = 80
const END_MS = 500
/** Rounds without activity after which nothing more is expected. */
const CALM_ROUNDS = 14
/** Rounds without activity after which only passing time is expected to help. */
const PROMPT_ROUNDS = 6
const ROUNDS_MAX = 2000

/**
 * How the input is written: before the start, live in the order of its times, or live in any order.
 * The last needs `strict`. Without it, records come 'too late' for their turn, so the results may
 * differ, but all records must still be processed.
 */
export type Mode = 'backlog' | 'live' | 'skewed' | 'too late'

const MODES: Mode[] = ['backlog', 'live', 'skewed', 'backlog', 'live', 'skewed', 'too late']

/** Returns records in bursts, with equal times, disorder, late records and idle partitions. */
export function inputOf(
  program: Program,
  random: SimRandom,
  partitions: number,
  mayBeQuiet: boolean,
): InputRecord[] {
  const partitionOf = (key: string) => partitionForKey(Buffer.from(key), partitions)
  const lastKeys = Array.from({ length: partitions }, (_, partition) => {
    for (let n = 0; ; n++) if (partitionOf(`end-${n}`) === partition) return `end-${n}`
  })
  // If most partitions fall quiet, time has to follow one partition of each stream.
  const isQuiet = mayBeQuiet && random.chance(0.5)
  return [...program.topics].flatMap(([topic, kind]) => {
    const keys = KEYS.slice(0, random.pick([2, 6, 6]))
    let nowMs = FIRST_MS
    const records = Array.from({ length: kind === 'stream' ? 40 : 20 }, () => {
      nowMs += random.pick([0, 0, 1, 2, 3, 9]) * (kind === 'stream' ? 1 : 2)
      const timestampMs =
        nowMs - random.pick(kind === 'timed table' ? [0, 5, 19] : [0, 0, 0, 0, 1, 3, 14])
      const value = kind === 'table' && random.chance(0.15) ? null : random.below(1000)
      return { key: random.pick(keys), value, timestampMs }
    })
    const quietKeys = kind === 'stream' ? [random.pick(lastKeys)] : []
    const last = (isQuiet ? quietKeys : lastKeys).map((key) => ({
      key,
      value: 1,
      timestampMs: END_MS,
    }))
    return [...records, ...last].map((one) => ({ ...one, topic, partition: partitionOf(one.key) }))
  })
}

/** Returns the records in an order in which each partition keeps its own. */
function shuffled(input: readonly InputRecord[], random: SimRandom): InputRecord[] {
  const partitions = new Map<string, InputRecord[]>()
  for (const one of input) {
    const name = `${one.topic} ${one.partition}`
    partitions.set(name, [...(partitions.get(name) ?? []), one])
  }
  return input.map(
    () => random.pick([...partitions.values()].filter(({ length }) => length > 0)).shift()!,
  )
}

export interface Expected {
  readonly program: Program
  readonly input: readonly InputRecord[]
  /** The input in the order in which it is processed. */
  readonly sorted: readonly InputRecord[]
  readonly lines: readonly string[]
  readonly failureCount: number
  readonly hasFailedJoin: boolean
}

export function expectedOf(
  random: SimRandom,
  seed: number,
  partitions: number,
  mayBeQuiet = false,
  distort = (input: InputRecord[], _: Program, __: Interpreter) => input,
): Expected {
  const program = new Program(random.split('program'), seed)
  const build = (t: Builder) => program.build(t, { options: {}, later: (run) => run() })
  const reference = new Interpreter(build)
  const plans = plansOf(app('model', build).flow)
  reference.wallClockMs = START_MS
  reference.plans = new Map(plans.flatMap(({ inputs }) => [...inputs]))
  const input = distort(
    inputOf(program, random.split('input'), partitions, mayBeQuiet),
    program,
    reference,
  )
  reference.run(input)
  const own = reference.results.filter(({ topic }) => topic === results.name)
  const lines = linesOf(program, own)
  return {
    program,
    input,
    sorted: reference.sort(input),
    lines,
    failureCount: reference.failureCount,
    hasFailedJoin: reference.hasFailedJoin,
  }
}

/** With a digest, the results of each key are also compared in their order. */
export function linesOf(
  { hasDigest }: Program,
  found: readonly { key: unknown; value: unknown; timestampMs: number }[],
): string[] {
  const byKey = found.toSorted((a, b) => String(a.key).localeCompare(String(b.key)))
  const lines = byKey.map(({ key, value, timestampMs }) => `${key} at ${timestampMs}: ${value}`)
  return hasDigest ? lines : lines.sort()
}

/** Returns the program, whose results have been checked. */
export async function playModel(seed: number): Promise<Program> {
  const random = new SimRandom(`streams model ${seed}`)
  const [partitions, instances] = [random.between(1, 3), random.between(1, 3)]
  const picked = random.pick(MODES)
  const times = random.split('times')
  const expected = expectedOf(random, seed, partitions, true, (sane, program, { plans }) => {
    if (!times.chance(0.5)) return sane
    return withWrongTimes(sane, program, times, picked, plans)
  })
  const { program, input } = expected
  // The rows of a table with `time` take effect before they are written, unless they are a backlog.
  const mode = picked === 'live' && program.operators.includes(AFTER_SNAPSHOT) ? 'skewed' : picked
  const isEarly = ({ topic }: InputRecord) =>
    mode === 'backlog' || program.topics.get(topic) === 'timed table'
  const options: Setting['options'] = mode === 'skewed' ? { strict: true, quiet: '1h' } : {}
  const releaseOf = (isExtended: boolean) => () => {
    return app('model', (t) => program.build(t, { options, later: bench.later }, isExtended))
  }
  const bench: Bench = new Bench(random.split('schedule'), partitions, instances, releaseOf(false))
  const write = ({ topic, key, value, timestampMs }: InputRecord) => {
    const bytes = value === null ? null : Buffer.from(String(value))
    bench.append(topic, { key: Buffer.from(key), value: bytes, timestampMs })
  }
  input.filter(isEarly).forEach(write)
  const live = (mode === 'live' ? expected.sorted : shuffled(input, random)).filter(
    (one) => !isEarly(one),
  )
  const crashChance = random.pick([0, 0.003, 0.01])
  for (let left = 600; left > 0 || live.length > 0; left--) {
    if (random.chance(0.15)) live.splice(0, random.between(1, 3)).forEach(write)
    await bench.act()
    if (random.chance(0.01)) await bench.round()
    if (!random.chance(crashChance)) continue
    const isRelease = random.chance(0.2)
    bench.crash(isRelease ? undefined : random.below(instances))
    if (isRelease) bench.build = releaseOf(true)
    for (const [topic, kind] of program.topics) if (kind !== 'stream') bench.compact(topic)
  }
  const what = `seed ${seed}: ${program}; ${mode}, ${partitions} partitions, ${instances} instances`
  let pauseCount = 0
  for (let [rounds, calm] = [0, 0]; calm < CALM_ROUNDS + 3 * program.operators.length; rounds++) {
    if (bench.failure !== undefined) break
    assert.ok(rounds < ROUNDS_MAX, `${what} does not come to rest`)
    const { activityCount } = bench
    await bench.round()
    if (calm > PROMPT_ROUNDS && bench.activityCount !== activityCount) pauseCount++
    calm = bench.activityCount === activityCount ? calm + 1 : 0
    bench.advance(calm <= PROMPT_ROUNDS ? 10 : mode === 'skewed' ? 1_900_000 : 70_000)
  }
  // Each sub-topology may wait for `quiet`, but not once for each of its results.
  assert.ok(
    pauseCount <= 2 + 2 * program.operators.length,
    `${what} has paused ${pauseCount} times`,
  )
  const { unprocessed } = bench
  bench.crash()
  // The library stops if it cannot undo the change for which a join has failed.
  const mayStop = expected.hasFailedJoin || mode === 'too late'
  if (mayStop && /cannot be undone/.test(`${bench.failure}`)) return program
  if (bench.failure !== undefined)
    throw new Error(`${what}: ${bench.failure}`, { cause: bench.failure })
  assert.deepEqual(unprocessed, [], `${what} has stalled`)
  if (mode === 'too late') return program
  const found = bench.read(results.name).map((one) => ({ ...one, key: String(one.key) }))
  assert.deepEqual(linesOf(program, found), expected.lines, `${what} has other results`)
  assert.equal(bench.read(DEAD).length, expected.failureCount, `${what} has other dead letters`)
  return program
}
