/** Skips a test that runs a script or compares with another program, if that is not installed. */
import { spawnSync } from 'node:child_process'
import { skip } from './skip.ts'

export function skipWithout(test: Mocha.Context, ...programs: readonly string[]): void {
  for (const program of programs) {
    const { error } = spawnSync(program, ['--version'], { stdio: 'ignore' })
    if (error !== undefined) skip(test, `${program} is not installed`)
  }
}
