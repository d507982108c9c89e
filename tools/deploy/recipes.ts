/** Runs the recipes that replace a Kafka container, as printed except for a free port. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import { printedExamples } from '../docs/examples.ts'
import type { Report } from './report.ts'
import { must, ROOT } from './tools.ts'

const PAGE = 'docs/start/from-compose.md'
const LIMIT_MS = 180_000
const MANIFEST = JSON.stringify({ private: true, scripts: { test: 'jest --testTimeout=60000' } })

/** `folder` has the package and the test runners installed. */
export async function checkRecipes(report: Report, folder: string): Promise<void> {
  const check = (printed: string, files: Record<string, string>) =>
    report.check(`package: the recipe ${printed}`, async () => {
      const cwd = mkdtempSync(join(folder, 'recipe-'))
      writeFileSync(join(cwd, 'package.json'), MANIFEST)
      for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
      const line = printed.replace('odradek dev', `$& --port ${await freeDevPort(3)}`)
      // npx must not download a command that is missing.
      await must('sh', ['-c', line], {
        cwd,
        env: { npm_config_offline: 'true' },
        limitMs: LIMIT_MS,
      })
      return undefined
    })
  const examples = printedExamples().filter(({ page }) => page === PAGE)
  const lines = readFileSync(join(ROOT, PAGE), 'utf8').match(/^npx odradek dev .*/gm)
  const jest = examples.find(({ command }) => command.includes('jest'))
  assert.ok(jest && lines, `${PAGE} has recipes`)
  for (const { command, file, code, otherFiles } of examples)
    await check(command, { ...otherFiles, [file]: code })
  for (const line of lines) await check(line, { [jest.file]: jest.code })
}
