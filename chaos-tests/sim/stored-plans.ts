/**
 * The plans in regressions/. Each names a deliberate bug that it catches, which shows that it still
 * reaches the code that it guards.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { Plan } from './runner/plan.ts'

const FOLDER = new URL('regressions/', import.meta.url)

export interface StoredPlan extends Plan {
  /** The ID of a bug in bugs/. */
  readonly bug: string
}

/** Returns the plans by the names of their files. */
export function storedPlans(): Map<string, StoredPlan> {
  const read = (name: string): StoredPlan => JSON.parse(readFileSync(new URL(name, FOLDER), 'utf8'))
  return new Map(readdirSync(FOLDER).map((name) => [name, read(name)]))
}

/** Changes only the line with the seed, so that the file stays formatted. */
export function storeSeed(name: string, seed: number): void {
  const file = new URL(name, FOLDER)
  writeFileSync(file, readFileSync(file, 'utf8').replace(/"seed": \d+/, `"seed": ${seed}`))
}
