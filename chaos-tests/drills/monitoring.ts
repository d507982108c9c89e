/** Prometheus as the manual configures it, and Alertmanager, with the shipped rules. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { until } from '../../base/testing/until.ts'
import { end, read, type Site } from './site.ts'

type Labels = Readonly<Record<string, string>>

export interface Alert {
  readonly labels: Labels
  readonly annotations: Labels
  readonly state: string
  readonly activeAt: string
}

interface Notification {
  readonly receiver: string
  readonly alerts: readonly Alert[]
}

export const VERIFY_ADDRESS = '127.0.0.1:9645'
const PROMETHEUS = '127.0.0.1:9090'
const ALERTMANAGER = '127.0.0.1:9093'
const RECEIVER_PORT = 9094
const SPEEDUP = 3
/** An alert must still need several scrapes, or an ordinary election would raise one. */
const SHORTENED_SECONDS_MIN = 15
const SHORTENED_SECONDS_MAX = 30

/** Shortens the delays of alerts and notifications. The windows of the nodes stay as they are. */
function shortened(text: string): string {
  return text.replace(/(for|group_wait|group_interval): (\d+)([sm])/g, (_, key, count, unit) => {
    const seconds = count * (unit === 'm' ? 60 : 1)
    const shorter = Math.max(SHORTENED_SECONDS_MIN, Math.ceil(seconds / SPEEDUP))
    return `${key}: ${Math.min(seconds, shorter, SHORTENED_SECONDS_MAX)}s`
  })
}

/** Both the job and each of its discovery URLs need the credentials. */
function withLogin(job: string, login: readonly string[]): string {
  if (login.length === 0) return job
  const indented = (width: number) => login.map((line) => `\n${' '.repeat(width)}${line}`).join('')
  return job
    .replace(/- url: http(.*)/g, `- url: https$1${indented(8)}`)
    .replace(/- job_name: .*/, `$&\n    scheme: https${indented(4)}`)
}

const matching = (name: string, labels: Labels) => (alert: Alert) =>
  Object.entries({ ...labels, alertname: name }).every(
    ([key, value]) => alert.labels[key] === value,
  )

export class Monitoring {
  /** Everything that Alertmanager has sent since `start`. */
  notifications: Notification[] = []
  /** The limit for an alert to fire or to clear. */
  timeoutMs = 300_000
  shortensDelays = true
  /** The YAML lines with which Prometheus authenticates, if the nodes need a login. */
  login: readonly string[] = []
  readonly #site: Site
  #processes: ChildProcess[] = []
  #starts = 0

  constructor(site: Site) {
    this.#site = site
    createServer(async (request, response) => {
      this.notifications.push((await json(request)) as Notification)
      response.end()
    }).listen(RECEIVER_PORT, '127.0.0.1')
  }

  /** Starts both programs without any history. */
  async start(alerts = read('deploy/prometheus/alerts.yml')): Promise<void> {
    const site = this.#site
    await Promise.all(this.#processes.map((child) => end(child, 'SIGKILL')))
    this.notifications = []
    this.#starts++
    site.write('alerts.yml', this.shortensDelays ? shortened(alerts) : alerts)
    site.write('recording.yml', read('deploy/prometheus/recording.yml'))
    site.write('verify.json', '[]')
    site.write(
      'prometheus.yml',
      [
        'global: {scrape_interval: 5s, evaluation_interval: 5s}',
        'rule_files: [recording.yml, alerts.yml]',
        `alerting: {alertmanagers: [{static_configs: [{targets: ['${ALERTMANAGER}']}]}]}`,
        withLogin(/```yaml\n([^`]+)```/.exec(read('docs/operate/monitor.md'))![1]!, this.login),
        '  - {job_name: odradek-verify, file_sd_configs: [{files: [verify.json]}]}',
      ].join('\n'),
    )
    const url = `http://127.0.0.1:${RECEIVER_PORT}`
    const hook = `webhook_configs: [{url: '${url}', send_resolved: false}]`
    const routes = shortened(read('deploy/prometheus/alertmanager.yml'))
    site.write('alertmanager.yml', routes.replace(/- name: \w+/g, `$&\n    ${hook}`))
    this.#processes = [
      site.spawn('alertmanager', [
        'prometheus-alertmanager',
        '--config.file=alertmanager.yml',
        `--storage.path=alerts-${this.#starts}`,
        `--web.listen-address=${ALERTMANAGER}`,
        '--cluster.listen-address=',
      ]),
      site.spawn('prometheus', [
        'prometheus',
        '--config.file=prometheus.yml',
        `--storage.tsdb.path=series-${this.#starts}`,
        `--web.listen-address=${PROMETHEUS}`,
        '--rules.alert.resend-delay=10s',
      ]),
    ]
    await this.#until(
      'Prometheus has three targets',
      async () => (await this.query('up').catch(() => [])).length === 3,
    )
    assert.equal(this.#processes[0]!.exitCode, null, 'Alertmanager has exited')
  }

  async scrapeVerify(): Promise<void> {
    const labels = { cluster: (await this.query('up'))[0]!['cluster'] }
    this.#site.write('verify.json', JSON.stringify([{ targets: [VERIFY_ADDRESS], labels }]))
  }

  /** Returns the labels of the resulting series. */
  async query(expression: string): Promise<Labels[]> {
    const path = `query?query=${encodeURIComponent(expression)}`
    return (await this.#get<{ result: { metric: Labels }[] }>(path)).result.map(
      ({ metric }) => metric,
    )
  }

  holds(expression: string): Promise<void> {
    return this.#until(expression, async () => (await this.query(expression)).length > 0)
  }

  /** Waits for the alert, and checks that its link leads to its runbook. */
  async fires(name: string, labels: Labels = {}): Promise<Alert> {
    let alert: Alert | undefined
    await this.#until(`${name} ${JSON.stringify(labels)} fires`, async () => {
      alert = (await this.#firing()).find(matching(name, labels))
      return alert !== undefined
    })
    assert.doesNotMatch(alert!.annotations['summary']!, /error expanding|no value/)
    const url = new URL(alert!.annotations['runbook_url']!)
    assert.ok((await (await fetch(url)).text()).includes(`id="${url.hash.slice(1)}">${name}<`))
    return alert!
  }

  /** Also waits until Alertmanager has sent the alert. */
  async notifies(name: string, labels: Labels = {}): Promise<Alert> {
    const alert = await this.fires(name, labels)
    await this.#until(`${name} is sent`, async () =>
      this.notifications.some(({ alerts }) => alerts.some(matching(name, labels))),
    )
    return alert
  }

  clears(name: string, labels: Labels = {}): Promise<void> {
    return this.#until(
      `${name} ${JSON.stringify(labels)} clears`,
      async () => !(await this.#firing()).some(matching(name, labels)),
    )
  }

  /** Returns the names of the alerts that match the selector and have fired since `start`. */
  async fired(selector = ''): Promise<string[]> {
    const series = await this.query(`max_over_time(ALERTS{alertstate="firing",${selector}}[1h])`)
    return [...new Set(series.map((labels) => labels['alertname']!))].sort()
  }

  /** Checks that no other critical alerts have fired, and that they have paged at most once. */
  async expectOnly(critical: readonly string[], quiet: readonly string[] = []): Promise<void> {
    assert.deepEqual(await this.fired(`alertname=~"${quiet.join('|')}"`), [])
    const others = (await this.fired('severity="critical"')).filter(
      (name) => !critical.includes(name),
    )
    assert.deepEqual(others, [], `unrelated critical alerts: ${others}`)
    const pages = this.notifications.filter(({ receiver }) => receiver === 'pager')
    assert.ok(pages.length <= 1, `${pages.length} pages`)
    const metrics = await (await fetch(`http://${PROMETHEUS}/metrics`)).text()
    for (const failures of metrics.match(/^prometheus_rule_evaluation_failures_total.*/gm)!) {
      assert.match(failures, / 0$/)
    }
  }

  async #firing(): Promise<Alert[]> {
    return (await this.#get<{ alerts: Alert[] }>('alerts')).alerts.filter(
      ({ state }) => state === 'firing',
    )
  }

  async #get<T>(path: string): Promise<T> {
    return ((await (await fetch(`http://${PROMETHEUS}/api/v1/${path}`)).json()) as { data: T }).data
  }

  #until(description: string, condition: () => Promise<boolean>): Promise<void> {
    return until(description, condition, { timeoutMs: this.timeoutMs, intervalMs: 3000 })
  }
}
