/** Checks that need no cluster: the systemd unit and the Prometheus files. */

import { cpSync, mkdirSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { checkReleasedAlerts } from './released-alerts.ts'
import type { Report } from './report.ts'
import { checkRuleCollisions } from './rule-collisions.ts'
import { checkRuleTests } from './rule-tests.ts'
import { must, need, ROOT } from './tools.ts'

const UNIT = 'deploy/systemd/odradek.service'
/** The highest exposure score that `systemd-analyze security` may report, in tenths. */
const EXPOSURE_MAX = 20

export async function checkFiles(report: Report): Promise<void> {
  await report.check('systemd: the unit', async () => {
    const analyze = need('systemd-analyze')
    await must(analyze, ['verify', UNIT])
    const threshold = `--threshold=${EXPOSURE_MAX}`
    const text = await must(analyze, ['security', '--offline=true', threshold, UNIT])
    return /Overall exposure level .*: (\S+ \S+)/.exec(text)?.[1]
  })
  await report.check('prometheus: similar series', () => inTemporary(checkRuleCollisions))
  await report.check('prometheus: rules and their tests', async () => {
    const promtool = need('promtool')
    const cwd = join(ROOT, 'deploy/prometheus')
    await must(promtool, ['check', 'config', 'prometheus.yml'], { cwd })
    return inTemporary(checkRuleTests)
  })
  await report.check('prometheus: released alerts', () => inTemporary(checkReleasedAlerts))
  await report.check('compose: the Prometheus configuration', () => inTemporary(composeRules))
}

export async function inTemporary<T>(work: (directory: string) => Promise<T>): Promise<T> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-check-'))
  const directory = scratch.path
  return await work(directory)
}

/** Checks the Prometheus files in the layout that the container's two mounts create. */
async function composeRules(directory: string): Promise<undefined> {
  const promtool = need('promtool')
  mkdirSync(join(directory, 'rules'))
  cpSync(join(ROOT, 'deploy/prometheus'), join(directory, 'rules'), { recursive: true })
  const file = join(directory, 'prometheus.yml')
  cpSync(join(ROOT, 'deploy/compose/prometheus.yml'), file)
  await must(promtool, ['check', 'config', file])
}
