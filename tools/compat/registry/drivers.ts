/** Installs and runs the programs in this folder. */
import assert from 'node:assert/strict'
import { skip } from '../../../base/testing/skip.ts'
import { REGISTRY_DRIVERS, run, Unavailable } from '../../rig/toolchains.ts'

export type Language = keyof typeof REGISTRY_DRIVERS

export function driverOrSkip(test: Mocha.Context, language: Language): Promise<string[]> {
  return REGISTRY_DRIVERS[language]().catch((error: unknown) => {
    if (error instanceof Unavailable) skip(test, error.message)
    throw error
  })
}

export async function outputOf([program, ...words]: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(program!, words, { limitMs: 120_000 })
  assert.equal(code, 0, stderr.slice(-3000))
  return stdout
}
