/**
 * Finds the mutants that one test catches, in few runs. Mutants that are likely to survive are
 * switched on together, and a group is split if the test fails. A mutant is caught only if it was
 * the only one that changed a value in a failing run. One mutant can hide the effect of another,
 * so grouping can lower a score, but never raise it.
 */
import type { Result } from './worker.ts'

export interface Candidate {
  readonly id: number
  /** The number of tests that passed although this mutant changed a value. */
  survivals: number
}

/** Groups the candidates so that the test is expected to pass with most groups. */
export function groupsOf(candidates: readonly Candidate[]): number[][] {
  const chanceOf = ({ survivals }: Candidate): number => 0.4 / (1 + survivals)
  const count = Math.ceil(2 * candidates.reduce((sum, one) => sum + chanceOf(one), 0))
  const groups = Array.from({ length: count }, () => ({ chance: 0, ids: [] as number[] }))
  // Neighbours in the source interact most, and this order deals them to different groups.
  for (const candidate of candidates.toSorted((a, b) => a.survivals - b.survivals)) {
    const group = groups.reduce((least, one) => (one.chance < least.chance ? one : least))
    group.chance += chanceOf(candidate)
    group.ids.push(candidate.id)
  }
  return groups.map(({ ids }) => ids)
}

export async function search(
  groups: readonly (readonly number[])[],
  run: (active: readonly number[]) => Promise<Result>,
): Promise<Map<number, Result['verdict']>> {
  const caught = new Map<number, Result['verdict']>()
  const queue = [...groups]
  for (const group of queue) {
    if (group.length === 0) continue
    const { verdict, reached } = await run(group)
    const applied = reached.filter((id) => group.includes(id))
    if (applied.length === 0) continue
    const untried = group.filter((id) => !applied.includes(id))
    if (verdict === 'passed' || applied.length === 1) {
      if (verdict !== 'passed') caught.set(applied[0]!, verdict)
      queue.push(untried)
    } else {
      const half = Math.ceil(applied.length / 2)
      queue.push([...applied.slice(0, half), ...untried], applied.slice(half))
    }
  }
  return caught
}
