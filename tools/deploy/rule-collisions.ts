/**
 * Prometheus abandons the evaluation of a rule that gives two series the same labels. Similar
 * series are common: until its next scrape, a former controller or coordinator reports what its
 * successor does. This check evaluates the rules on each test case, with copies of every series
 * that differ in one label.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must, need, ROOT } from './tools.ts'

const FOLDER = join(ROOT, 'deploy/prometheus')
const SERIES = /- series: '([\w:]+)(.*)'\n +values: '(.*)'/g

export async function checkRuleCollisions(directory: string): Promise<string> {
  const [, ...cases] = readFileSync(join(FOLDER, 'alerts.test.yml'), 'utf8').split('\n  - name: ')
  const tests = cases.map((text) => ({
    interval: /interval: (\w+)/.exec(text)![1],
    input_series: withCopies(text),
    // promtool evaluates every rule until this time, and fails on an error.
    alert_rule_test: [{ alertname: 'None', eval_time: /eval_time: (\w+)/.exec(text)![1] }],
  }))
  const rules = ['recording.yml', 'alerts.yml'].map((name) => join(FOLDER, name))
  const file = join(directory, 'test.yml')
  writeFileSync(file, JSON.stringify({ rule_files: rules, evaluation_interval: '1m', tests }))
  await must(need('promtool'), ['test', 'rules', file])
  return `${tests.flatMap((test) => test.input_series).length} series`
}

function withCopies(test: string): { series: string; values: string }[] {
  const all = new Map<string, string>()
  for (const [, name, selector, values] of test.matchAll(SERIES)) {
    const given = [...selector!.matchAll(/(\w+)="([^"]*)"/g)].map((match) => match.slice(1))
    const labels: Record<string, string> = {
      cluster: 'main',
      instance: 'n1',
      ...(name!.endsWith('_finding_seconds') && { resource: 'one' }),
      ...Object.fromEntries(given),
    }
    for (const changed of [undefined, ...Object.keys(labels)]) {
      const pairs = Object.entries(labels).map(
        ([label, value]) => `${label}="${value}${label === changed ? '-copy' : ''}"`,
      )
      all.set(`${name}{${pairs.join(',')}}`, values!)
    }
  }
  return [...all].map(([series, values]) => ({ series, values }))
}
