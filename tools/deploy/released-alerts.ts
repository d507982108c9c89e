/**
 * Users route and silence alerts by name and by label. This check evaluates the alerts of the last
 * release beside the present ones, on the present test cases. Each alert must fire in the same
 * cases, with the same severity and with every label that it had.
 */
import { PREVIOUS_RELEASE } from '../rig/releases.ts'
import { casesOf, read, rulesFor, rulesOf, testRules } from './rule-tests.ts'
import { must } from './tools.ts'

/** Labels that a scrape configuration adds to every series. */
const TARGET_LABELS = { cluster: 'main', team: 'platform' }

export async function checkReleasedAlerts(directory: string): Promise<string> {
  const { commit } = PREVIOUS_RELEASE
  const released = (name: string) => must('git', ['show', `${commit}:deploy/prometheus/${name}`])
  const before = rulesOf(await released('alerts.yml'))
  const cases = casesOf(read('alerts.test.yml'))
  const alerts = before.flatMap((rule) => alertOf(rule) ?? [])
  for (const alert of alerts) {
    const [firing, quiet] = ['fires', 'stays quiet'].map((outcome) =>
      withTargetLabels(cases.find((one) => one.startsWith(`  - name: ${alert} ${outcome}\n`))!),
    )
    const old = before.find((rule) => alertOf(rule) === alert)!
    const rules = rulesFor(old) + old.replace('alert: ', '$&Released')
    const tests = `${firing}${comparison(alert, firing!)}${quiet}`
    await testRules(directory, rules, tests, /interval: (\w+)/.exec(tests)![1]!)
  }
  return `${alerts.length} alerts`
}

const alertOf = (rule: string): string | undefined => /- alert: (\w+)/.exec(rule)?.[1]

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
