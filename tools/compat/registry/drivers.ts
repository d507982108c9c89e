/** Installs and runs the programs in this folder. */
import assert from 'node:assert/strict'
import { orSkip, REGISTRY_DRIVERS, run } from '../../rig/toolchains.ts'

export type Language = keyof typeof REGISTRY_DRIVERS

export function driverOrSkip(test: Mocha.Context, language: Language): Promise<string[]> {
  return orSkip(test, REGISTRY_DRIVERS[language]())
}

export async function outputOf([program, ...words]: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(program!, words, { limitMs: 120_000 })
  assert.equal(code, 0, stderr.slice(-3000))
  return stdout
}
