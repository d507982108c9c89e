/**
 * Runs a Prometheus with our rules that scrapes the nodes every second. The checks use it to verify
 * measured rates, that alerts fire and clear, and that dashboard queries return data.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { DASHBOARDS } from '../dashboards/dashboards.ts'
import { isOk, need, ROOT } from './tools.ts'

const START_MS = 30_000
const ASK_MS = 10_000
/** Panels that are expected to be empty in a healthy cluster. All others must have data. */
const EMPTY_PANELS = [
  'Odradek / Cluster: Findings: ',
  'Odradek / Cluster: Verified ', // `cluster verify` does not run in this check
  'Odradek / Topic: Rejected records: ',
  'Odradek / Groups: Estimated time to catch up: ',
  'Odradek / Quorum: RPC errors: ', // empty until an RPC fails
  'Odradek / Streams: ', // no streams application runs in this check
]

export interface Sample {
  readonly metric: Readonly<Record<string, string>>
  readonly value: number
}

export interface ScrapeLogin {
  readonly username: string
  readonly password: string
  readonly caFile: string
  /** The host in the certificate of each node. */
  readonly hosts: readonly string[]
}

export class Prometheus {
  readonly #child: ChildProcess
  readonly #directory: string
  readonly #url: string

  private constructor(child: ChildProcess, directory: string, url: string) {
    this.#child = child
    this.#directory = directory
    this.#url = url
  }

  /** Throws Skip if Prometheus is not installed. */
  static async start(httpPorts: readonly number[], login?: ScrapeLogin): Promise<Prometheus> {
    const command = need('prometheus')
    const directory = mkdtempSync(join(tmpdir(), 'odradek-prometheus-'))
    const config = {
      global: { scrape_interval: '1s', evaluation_interval: '1s' },
      rule_files: ['recording.yml', 'alerts.yml'].map((name) =>
        join(ROOT, 'deploy/prometheus', name),
      ),
      // Each node has a job of its own, because the name in its certificate is set for a job.
      scrape_configs: httpPorts.map((port, k) => ({
        job_name: `node-${k + 1}`,
        static_configs: [{ targets: [`127.0.0.1:${port}`], labels: { job: 'odradek' } }],
        ...(login && {
          scheme: 'https',
          basic_auth: { username: login.username, password: login.password },
          tls_config: { ca_file: login.caFile, server_name: login.hosts[k] },
        }),
      })),
    }
    // JSON is valid YAML.
    writeFileSync(join(directory, 'prometheus.yml'), JSON.stringify(config))
    const [port] = await freePorts(1)
    const flags = [
      `--config.file=${directory}/prometheus.yml`,
      `--storage.tsdb.path=${directory}/data`,
      `--web.listen-address=127.0.0.1:${port}`,
    ]
    const child = spawn(command, flags, { stdio: 'ignore' })
    const url = `http://127.0.0.1:${port}`
    const started = new Prometheus(child, directory, url)
    try {
      await until('Prometheus is ready', () => isOk(`${url}/-/ready`), { timeoutMs: START_MS })
    } catch (error) {
      await started.close()
      throw error
    }
    return started
  }

  async query(expression: string): Promise<readonly Sample[]> {
    const response = await fetch(`${this.#url}/api/v1/query`, {
      method: 'POST',
      body: new URLSearchParams({ query: expression }),
      signal: AbortSignal.timeout(ASK_MS),
    })
    const answer = (await response.json()) as {
      error?: string
      data?: { result: { metric: Record<string, string>; value: [number, string] }[] }
    }
    if (answer.data === undefined) throw new Error(`${expression}: ${answer.error}`)
    return answer.data.result.map(({ metric, value }) => ({ metric, value: Number(value[1]) }))
  }

  async number(expression: string): Promise<number> {
    return (await this.query(expression))[0]?.value ?? Number.NaN
  }

  /** Returns the names of the firing alerts, without those that the label matchers select. */
  async firing(except = 'alertname=""'): Promise<ReadonlySet<string>> {
    const samples = await this.query(`ALERTS{alertstate="firing"} unless ALERTS{${except}}`)
    return new Set(samples.map(({ metric }) => metric['alertname']!))
  }

  /** Runs each panel's queries. Throws if one is invalid or unexpectedly empty. */
  async panels(): Promise<{ full: number; empty: readonly string[] }> {
    let full = 0
    const empty: string[] = []
    for (const { title, panels } of DASHBOARDS) {
      for (const panel of panels) {
        for (const { expression } of panel.queries) {
          const samples = await this.query(expression.replaceAll(/\$\w+/g, '.*'))
          if (samples.length > 0) full++
          else empty.push(`${title}: ${panel.title}: ${expression}`)
        }
      }
    }
    const missing = empty.filter((one) => !EMPTY_PANELS.some((panel) => one.startsWith(panel)))
    if (missing.length > 0) throw new Error(`panels without data:\n${missing.join('\n')}`)
    return { full, empty }
  }

  async close(): Promise<void> {
    const ended = new Promise((resolve) => this.#child.once('exit', resolve))
    if (this.#child.exitCode === null && this.#child.kill('SIGTERM')) await ended
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
