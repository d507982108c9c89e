/**
 * Users route and silence alerts by name and by label. This check evaluates the alerts of the last
 * release beside the present ones, on that release's test cases. Each alert must fire in the same
 * cases, with the same severity and with every label that it had.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must, need, ROOT } from './tools.ts'

const RELEASES = join(ROOT, 'chaos-tests/upgrade/releases.ts')
/** Labels that a scrape configuration adds to every series. */
const TARGET_LABELS = { cluster: 'main', team: 'platform' }

export async function checkReleasedAlerts(directory: string): Promise<string> {
  const promtool = need('promtool')
  const commit = readFileSync(RELEASES, 'utf8')
    .match(/(?<=commit: ')\w+/g)!
    .at(-1)
  const released = (name: string) => must('git', ['show', `${commit}:deploy/prometheus/${name}`])
  const rules = (await released('alerts.yml')).replace(/- (alert|name): /g, '$&Released')
  const cases = (await released('alerts.test.yml')).split(/^(?= {2}- name: )/m)
  const tests = rules.match(/(?<=- alert: Released)\w+/g)!.flatMap((alert) => {
    const [firing, quiet] = ['fires', 'stays quiet'].map((outcome) =>
      withTargetLabels(cases.find((one) => one.startsWith(`  - name: ${alert} ${outcome}\n`))!),
    )
    return [firing + comparison(alert, firing!), quiet]
  })
  const present = ['recording.yml', 'alerts.yml'].map((one) => join(ROOT, 'deploy/prometheus', one))
  const files = JSON.stringify([...present, 'released.yml'])
  writeFileSync(join(directory, 'released.yml'), rules)
  writeFileSync(
    join(directory, 'test.yml'),
    `rule_files: ${files}\nevaluation_interval: 10s\ntests:\n${tests.join('')}`,
  )
  await must(promtool, ['test', 'rules', 'test.yml'], { cwd: directory })
  return `${tests.length / 2} alerts`
}

function withTargetLabels(test: string): string {
  const missing = Object.entries(TARGET_LABELS).filter(([name]) => !test.includes(`${name}="`))
  const labels = missing.map(([name, value]) => `${name}="${value}",`).join('')
  return test.replace(/- series: '[\w:]+\{/g, `$&${labels}`)
}

/** Returns one assertion for each label that occurs in the test case. */
function comparison(alert: string, test: string): string {
  const labels = new Set(['severity', ...test.match(/\w+(?==")/g)!])
  labels.delete('alertname')
  const time = /eval_time: (\w+)/.exec(test)![1]
  const assertions = [...labels].map((label) => {
    const before = `ALERTS{alertname="Released${alert}",${label}!=""}`
    const expr = `${before} unless on (${label}) ALERTS{alertname="${alert}"}`
    return `      - ${JSON.stringify({ expr, eval_time: time, exp_samples: [] })}\n`
  })
  return assertions.join('')
}
