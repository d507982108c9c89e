/** Tells `.ci/long` what a run could not check, so that it does not count the run as passed. */
import { appendFileSync } from 'node:fs'

/** This environment variable names a file, which gets one line for each skipped check. */
export const UNCHECKED_FILE = 'UNCHECKED_FILE'

const file = process.env[UNCHECKED_FILE]

/** Records a check that this machine cannot run. `text` names the check and the reason. */
export function recordUnchecked(text: string): void {
  if (file !== undefined) appendFileSync(file, `${text.replaceAll('\n', ' ')}\n`)
}

export function printUnchecked(text: string): void {
  recordUnchecked(text)
  process.stdout.write(`skipped: ${text}\n`)
}
