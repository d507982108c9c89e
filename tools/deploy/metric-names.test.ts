import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { verifyFamilies } from '../../cli/verify/metrics.ts'
import { AppMetrics, familiesOf } from '../../libraries/streams/run/metrics.ts'
import { CATALOGUE } from '../../node/health/findings/catalogue.ts'
import { FAMILIES } from '../../node/metrics/all.ts'
import { DASHBOARDS } from '../dashboards/dashboards.ts'
import { renderDashboard } from '../dashboards/panels.ts'

const HERE = join(import.meta.dirname, '../../deploy/')
/** Metrics that come from prom-client or from Prometheus itself. */
const FOREIGN = /^(process_|nodejs_)[a-z0-9_]+$|^(up|ALERTS)$/
const NAME = /\b((?:odradek|process|nodejs)_[a-z0-9_]+)\b(?!:)|(?<![:\w])(up)(?=\{)/g

const known = new Set<string>()
const shown = { partitions: [], calls: { slow: [] }, keyChecks: new Map(), drops: { counts: [] } }
const ofStreams = familiesOf('app', new AppMetrics(), shown)
for (const { name, type } of [...FAMILIES, ...ofStreams, ...verifyFamilies(() => undefined)]) {
  if (type !== 'histogram') known.add(name)
  else for (const suffix of ['_bucket', '_sum', '_count']) known.add(`${name}${suffix}`)
}

function namesIn(text: string): string[] {
  const names: string[] = []
  for (const match of text.matchAll(NAME)) {
    // `a:odradek_x:rate1m` is the name of a recording rule, which is checked separately.
    if (text[match.index - 1] !== ':') names.push(match[1] ?? match[2]!)
  }
  return names
}

function assertKnown(text: string, where: string): void {
  for (const name of namesIn(text)) {
    assert.ok(known.has(name) || FOREIGN.test(name), `${where} uses ${name}, which no node exports`)
  }
}

const read = (path: string) => readFileSync(`${HERE}${path}`, 'utf8')

describe('tools/deploy/metric-names', () => {
  it('in rules and alerts are exported by nodes', () => {
    const expressions = ['recording.yml', 'alerts.yml'].flatMap((file) =>
      read(`prometheus/${file}`)
        .split('\n')
        .filter((line) => /^\s+expr:/.test(line)),
    )
    assert.ok(expressions.length > 30)
    for (const line of expressions) assertKnown(line, line.trim())
  })

  it('are aggregated per cluster, since one Prometheus may monitor several', () => {
    const sums = /(?<![:\w])(?:sum|count|max|min|avg)\b([^(]*\([^)]*)/g
    const rules = ['recording.yml', 'alerts.yml'].map((file) => read(`prometheus/${file}`)).join('')
    for (const [, expression] of rules.matchAll(/^\s+expr: (.*)$/gm)) {
      for (const [, grouping] of expression!.matchAll(sums)) {
        assert.match(grouping!, /^ by \(cluster\b|^ without \((?!.*cluster)/, expression)
      }
    }
  })

  it('in alerts are not read only through a window that a scrape can miss', () => {
    const windows = /_over_time\(([^()]+)\[(?:\d+s|1m)\]\)/g
    for (const rule of read('prometheus/alerts.yml').split('- alert: ').slice(1)) {
      for (const [window, series] of rule.matchAll(windows))
        assert.ok(rule.includes(`${window} or ${series}`), window)
    }
  })

  it('of recorded series in alerts have a recording rule', () => {
    const recording = read('prometheus/recording.yml')
    const recorded = new Set([...recording.matchAll(/record: (\S+)/g)].map((match) => match[1]!))
    for (const match of read('prometheus/alerts.yml').matchAll(/\b[a-z]+:odradek[a-z_]*:\w+/g)) {
      assert.ok(recorded.has(match[0]), `${match[0]} is not recorded`)
    }
  })

  it('of rule groups are unique, since the chart merges them into one object', () => {
    const groups = [...read('helm/odradek/files/rules.yaml').matchAll(/^ {2}- name: (\S+)$/gm)]
    const names = groups.map((match) => match[1])
    assert.ok(names.length > 5)
    assert.deepEqual(names, [...new Set(names)])
  })

  it('of alerts each have a firing and a non-firing test case', () => {
    const cases = read('prometheus/alerts.test.yml')
    const alerts = [...read('prometheus/alerts.yml').matchAll(/- alert: (\w+)/g)]
    assert.ok(alerts.length > 20)
    for (const [, alert] of alerts) {
      assert.ok(cases.includes(`- name: ${alert} fires\n`), `${alert}: a case that fires`)
      assert.ok(cases.includes(`- name: ${alert} stays quiet\n`), `${alert}: a non-firing case`)
    }
  })

  it('of findings each have the alert and the severity that the catalogue gives them', () => {
    const rules = read('prometheus/alerts.yml').split('- alert: ')
    // These families have one series per finding, with further labels or a more useful value.
    const families: Record<string, string> = {
      'link-down': 'odradek_link_down',
      'slow-node': 'odradek_node_demoted',
      'object-store-unavailable': 'odradek_store_outage_disk_seconds',
    }
    for (const [kind, [own, alert, severity = own]] of Object.entries(CATALOGUE)) {
      // A node is unreachable only for one request of the console.
      if (alert === null || kind === 'node-unreachable') continue
      const rule = rules.find((one) => one.startsWith(`${alert}\n`)) ?? ''
      assert.ok(rule.includes(families[kind] ?? `kind="${kind}"`), `${alert} fires on ${kind}`)
      assert.ok(rule.includes(`{severity: ${severity}}`), `${alert} is ${severity}`)
    }
    for (const [, kind] of rules.join().matchAll(/kind(?:="|: )([\w-]+)/g))
      assert.ok(kind! in CATALOGUE, kind)
  })

  it('of alerts belong to a finding, unless there is a reason', () => {
    const exceptions = [
      // These combine several nodes, or need an observer outside the process.
      'NoNodesScraped NoController ManyControllers QuorumAtRisk RaftLeaderChanges ClientsNotServed',
      'VerifyDown ProduceSlow FetchSlow RequestErrors NoTraffic EventLoopBlocked HeapNearLimit',
      // These released alerts select one case of a broader finding, by their own threshold.
      'UnderMinIsr ReplicaBehind MetadataStale RaftPeerBehind UncleanElection RecordsSetAside',
      'DiskLow DirReadonly LogFailed ReplicaWithoutRoom LogCorruption',
      'ConsumerLagGrowing GroupEmptyWithLag GroupRebalanceStuck',
    ].flatMap((line) => line.split(' '))
    const ofFindings: unknown[] = Object.values(CATALOGUE).map(([, alert]) => alert)
    const alerts = read('prometheus/alerts.yml').match(/(?<=- alert: )\w+/g)!
    assert.deepEqual(alerts.filter((one) => !ofFindings.includes(one)).sort(), exceptions.sort())
  })

  it("of alerts in Alertmanager's rules exist", () => {
    const lists = [...read('prometheus/alertmanager.yml').matchAll(/alertname=~?"([^"]+)"/g)]
    assert.ok(lists.length > 10)
    const alerts = read('prometheus/alerts.yml')
    for (const name of lists.flatMap(([, list]) => list!.split('|')))
      assert.ok(alerts.includes(`- alert: ${name}\n`), name)
  })

  it('in dashboards are exported by nodes', () => {
    for (const { title, panels, variables } of DASHBOARDS) {
      for (const panel of panels) {
        assert.ok(panel.description.endsWith('.'), `${title}: ${panel.title}`)
        for (const { expression } of panel.queries) {
          assert.ok(namesIn(expression).length > 0, expression)
          assertKnown(expression, `${title}: ${panel.title}`)
        }
      }
      for (const { metric } of variables) assertKnown(metric, title)
    }
  })

  it('in the generated Grafana files are up to date', () => {
    for (const plan of DASHBOARDS) {
      const file = JSON.parse(read(`grafana/dashboards/${plan.uid}.json`))
      assert.deepEqual(file, JSON.parse(JSON.stringify(renderDashboard(plan))), plan.uid)
      const ids = file.panels.map(({ id }: { id: number }) => id)
      assert.deepEqual(ids, [...new Set(ids)], plan.uid)
    }
  })
})
