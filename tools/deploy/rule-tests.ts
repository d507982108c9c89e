/**
 * Runs the test cases of the alerts. promtool evaluates every loaded rule at every step of every
 * case, so each case is given only the rules that it depends on.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must, need, ROOT } from './tools.ts'

export const read = (name: string): string =>
  readFileSync(join(ROOT, 'deploy/prometheus', name), 'utf8')

export const rulesOf = (text: string): string[] => text.match(/^ {6}- .*\n( {8}.*\n)+/gm)!
export const casesOf = (text: string): string[] => text.split(/^(?= {2}- name: )/m).slice(1)

/** Returns the rules that `text` names, directly or through other rules, in their own order. */
export function rulesFor(text: string): string {
  const all = rulesOf(read('recording.yml') + read('alerts.yml'))
  // A query that does not select one alert by name may concern any of them.
  if (/ALERTS(?!\{alertname=")/.test(text)) return all.join('')
  const found = new Set([text])
  for (const one of found) {
    for (const rule of all) if (one.includes(/: (\S+)/.exec(rule)![1]!)) found.add(rule)
  }
  return all.filter((rule) => found.has(rule)).join('')
}

export async function testRules(
  directory: string,
  rules: string,
  tests: string,
  interval: string,
): Promise<void> {
  const head = `rule_files: [rules.yml]\nevaluation_interval: ${interval}`
  writeFileSync(join(directory, 'rules.yml'), `groups:\n  - name: all\n    rules:\n${rules}`)
  writeFileSync(join(directory, 'test.yml'), `${head}\ntests:\n${tests}`)
  await must(need('promtool'), ['test', 'rules', 'test.yml'], { cwd: directory })
}

export async function checkRuleTests(directory: string): Promise<string> {
  const text = read('alerts.test.yml')
  const interval = /evaluation_interval: (\w+)/.exec(text)![1]!
  const cases = casesOf(text)
  for (const [rules, some] of Map.groupBy(cases, rulesFor))
    await testRules(directory, rules, some.join(''), interval)
  return `${cases.length} cases`
}
