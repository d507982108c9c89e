/** Repeats a benchmark on one or more systems under the same conditions. */
import type { Benchmark, BenchmarkContext, Measured, Prepared, Results } from './benchmark.ts'
import { spread } from './measure.ts'

/** The runs of one benchmark on one system. */
interface Side {
  readonly context: BenchmarkContext
  readonly seen: Results[]
  prepared?: Prepared | undefined
  error?: string
}

async function attempt(side: Side, step: (side: Side) => Promise<unknown>): Promise<void> {
  try {
    await step(side)
  } catch (error) {
    side.error ??= String(error)
  }
}

/**
 * Repeats a benchmark on each system in turn. An error fails the benchmark for that system, and
 * everything else still runs.
 */
export async function repeat(
  benchmark: Benchmark,
  contexts: readonly BenchmarkContext[],
  runs: number,
  beforeRun: () => void,
): Promise<Measured[]> {
  const { name: row } = benchmark
  const count = 'prepare' in benchmark ? runs : Math.min(runs, benchmark.runs ?? 1)
  const sides: Side[] = contexts.map((context) => ({ context, seen: [] }))
  const inTurn = async (step: (side: Side) => Promise<unknown>) => {
    for (const side of sides) {
      if (side.error === undefined) await attempt(side, step)
    }
  }
  const run = ({ prepared, context }: Side) => {
    beforeRun()
    return 'prepare' in benchmark ? prepared!.measure() : benchmark.run(context)
  }
  if ('prepare' in benchmark) {
    await inTurn(async (side) => {
      side.prepared = await benchmark.prepare(side.context)
    })
    // The first system has been idle during the second one's warm-up, long enough for consumers to
    // leave their group. The first round is therefore discarded.
    await inTurn((side) => side.prepared?.resume?.() ?? run(side))
  }
  for (let i = 0; i < count; i++) await inTurn(async (side) => side.seen.push(await run(side)))
  for (const side of sides) await attempt(side, async ({ prepared }) => prepared?.close())
  return sides.map(({ context, seen, error }) => {
    const { options } = context.target
    const peer = options.program === undefined ? options.peer : 'previous'
    if (error !== undefined) return { row, peer, figures: {}, error }
    const names = Object.keys(seen[0] ?? {})
    // A short run is a check that nobody reads, so a result without samples has to fail it.
    const invalid = names.find((name) => context.isShort && !Number.isFinite(seen[0]![name]))
    if (invalid !== undefined) return { row, peer, figures: {}, error: `${invalid} has no value` }
    const figures = names.map((name) => [name, spread(seen.map((run) => run[name]!))])
    return { row, peer, figures: Object.fromEntries(figures) }
  })
}
