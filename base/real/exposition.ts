/**
 * Renders the `/metrics` endpoint. This is the only module that imports prom-client, which provides
 * the process metrics. Our own families are rendered directly, because 10,000 series would block
 * the event loop for 40 ms in the library.
 *
 * Rendering yields to the event loop after each short slice, however large the response is.
 * Concurrent scrapes share one rendering.
 */

import { readdir, stat } from 'node:fs/promises'
import type { Registry } from 'prom-client'
import { assert } from '../assert.ts'
import { type Clock, delay } from '../clock.ts'
import { Histogram, type Labels, type MetricFamily, type Metrics } from '../metrics.ts'
import { backgroundSlices, nextTurn } from '../slices.ts'

/** Gauges that are named like counters, which `promtool check metrics` rejects. */
const MISNAMED = [
  'nodejs_active_handles_total',
  'nodejs_active_requests_total',
  'nodejs_active_resources_total',
]

/** This metric is computed here, because prom-client lists every descriptor synchronously. */
const OPEN_FILES = 'process_open_fds'
const OPEN_FILES_FOLDER = '/proc/self/fd'

/** The first scrape waits for this many intervals, so that some event loop delays get sampled. */
const FIRST_DELAYS = 5
const FIRST_DELAY_MS = 10
/** The values that Node and the library report if no delay was sampled since the last scrape. */
const NO_DELAYS = / (?:Nan|9223372036\.85477\d*)$/gm

export type Exposition = 'prometheus' | 'openmetrics'

export const CONTENT_TYPES: Readonly<Record<Exposition, string>> = {
  prometheus: 'text/plain; version=0.0.4; charset=utf-8',
  openmetrics: 'application/openmetrics-text; version=1.0.0; charset=utf-8',
}

/** A label set that is reused across scrapes, and whose text is rendered only once. */
export class FixedLabels {
  readonly [label: string]: string
  readonly #text: string

  constructor(labels: Labels) {
    Object.assign(this, labels)
    this.#text = renderLabels(labels)
  }

  static textOf(labels: Labels): string {
    return labels instanceof FixedLabels ? labels.#text : renderLabels(labels)
  }
}

export class PrometheusMetrics implements Metrics {
  readonly #clock: Clock
  readonly #hasProcess: boolean
  readonly #families = new Map<string, MetricFamily>()
  readonly #underWay = new Map<Exposition, Promise<readonly Buffer[]>>()
  #process: Registry | undefined

  /** `hasProcess` includes the process and Node.js runtime metrics. */
  constructor(clock: Clock, options: { readonly hasProcess: boolean }) {
    this.#clock = clock
    this.#hasProcess = options.hasProcess
  }

  register(family: MetricFamily): void {
    assert(!this.#families.has(family.name), `${family.name} is registered once`)
    assert(/^[a-z][a-z0-9_]*$/.test(family.name), 'a metric name is lowercase snake_case')
    assert(
      (family.type === 'counter') === family.name.endsWith('_total'),
      `${family.name}: counters, and only counters, end in _total`,
    )
    this.#families.set(family.name, family)
  }

  /** Renders the whole response as a list of chunks. */
  render(exposition: Exposition): Promise<readonly Buffer[]> {
    const running = this.#underWay.get(exposition)
    if (running !== undefined) return running
    const page = this.#render(exposition).finally(() => this.#underWay.delete(exposition))
    this.#underWay.set(exposition, page)
    return page
  }

  async #render(exposition: Exposition): Promise<readonly Buffer[]> {
    const pieces: Buffer[] = []
    if (this.#hasProcess) {
      const openFiles = await countOpenFiles()
      pieces.push(Buffer.from(await this.#processText(exposition, openFiles)))
      await nextTurn(this.#clock)
    }
    let text = ''
    const slices = backgroundSlices(this.#clock)
    for (const family of [...this.#families.values()]) {
      for (const lines of renderFamily(family, exposition)) {
        text += lines
        if (!slices.isOver()) continue
        if (text !== '') pieces.push(Buffer.from(text))
        text = ''
        await slices.rest()
      }
    }
    if (exposition === 'openmetrics') text += '# EOF\n'
    pieces.push(Buffer.from(text))
    return pieces
  }

  async #processText(exposition: Exposition, openFiles: number | undefined): Promise<string> {
    // The library is loaded on the first scrape, to keep startup fast.
    const { collectDefaultMetrics, Registry } = await import('prom-client')
    if (this.#process === undefined) {
      this.#process = new Registry()
      collectDefaultMetrics({ register: this.#process })
      for (const name of [...MISNAMED, OPEN_FILES]) this.#process.removeSingleMetric(name)
      // Sampling of event loop delays has only just started. Wait for samples to avoid NaN.
      for (let i = 0; i < FIRST_DELAYS; i++) await delay(this.#clock, FIRST_DELAY_MS)
    }
    const text = (await this.#process.metrics()).replace(NO_DELAYS, ' NaN')
    const own = openFiles === undefined ? '' : renderOpenFiles(openFiles, exposition)
    return `${exposition === 'openmetrics' ? asOpenMetrics(text) : `${text}\n`}${own}`
  }

  /** Stops the library's collection timers. */
  close(): void {
    this.#process?.clear()
    this.#families.clear()
  }
}

/** Counts the open file descriptors. Returns undefined if the system does not expose them. */
async function countOpenFiles(): Promise<number | undefined> {
  try {
    const { size } = await stat(OPEN_FILES_FOLDER) // the count since Linux 6.2, and 0 before
    return size > 0 ? size : (await readdir(OPEN_FILES_FOLDER)).length
  } catch {
    return undefined // not Linux
  }
}

function renderOpenFiles(count: number, exposition: Exposition): string {
  const help = 'Number of open file descriptors.'
  const head = renderHead({ name: OPEN_FILES, type: 'gauge', help }, exposition)
  return `${head}${renderSeries(OPEN_FILES, { labels: {}, value: count })}`
}

/** OpenMetrics names a counter's family without `_total`. */
function asOpenMetrics(text: string): string {
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.replace(/^# (HELP|TYPE) (\S+)_total /, '# $1 $2 '))
    .map((line) => `${line}\n`)
    .join('')
}

interface Series {
  readonly labels: Labels
  readonly value: number | Histogram
}

/** Yields the lines of each series, and an empty string wherever the family can be paused. */
function* renderFamily(family: MetricFamily, exposition: Exposition): Generator<string> {
  const series: Series[] = []
  let head = renderHead(family, exposition)
  const rest = family.collect((labels, value) => void series.push({ labels, value }))
  for (let isDone = false; !isDone;) {
    isDone = !rest || rest.next().done === true
    for (const one of series) {
      yield head + renderSeries(family.name, one)
      head = ''
    }
    series.length = 0
    yield ''
  }
}

function renderHead(
  { name, type, help }: Omit<MetricFamily, 'collect'>,
  exposition: Exposition,
): string {
  const shown = exposition === 'openmetrics' ? name.replace(/_total$/, '') : name
  return `# HELP ${shown} ${escapeHelp(help)}\n# TYPE ${shown} ${type}\n`
}

function renderSeries(name: string, { labels, value }: Series): string {
  return value instanceof Histogram
    ? renderHistogram(name, labels, value)
    : `${name}${FixedLabels.textOf(labels)} ${renderNumber(value)}\n`
}

function renderHistogram(name: string, labels: Labels, value: Histogram): string {
  const text = FixedLabels.textOf(labels)
  const open = text === '' ? '{' : `${text.slice(0, -1)},`
  let lines = ''
  let cumulative = 0
  value.bounds.forEach((bound, slot) => {
    cumulative += value.counts[slot]!
    lines += `${name}_bucket${open}le="${renderNumber(bound)}"} ${cumulative}\n`
  })
  cumulative += value.counts[value.bounds.length]!
  lines += `${name}_bucket${open}le="+Inf"} ${cumulative}\n`
  lines += `${name}_sum${text} ${renderNumber(value.sum)}\n`
  return `${lines}${name}_count${text} ${cumulative}\n`
}

function renderLabels(labels: Labels): string {
  let text = ''
  for (const key in labels) {
    text += `${text === '' ? '{' : ','}${key}="${escapeLabel(labels[key]!)}"`
  }
  return text === '' ? '' : `${text}}`
}

function renderNumber(value: number): string {
  if (Number.isFinite(value)) return String(value)
  if (Number.isNaN(value)) return 'NaN'
  return value > 0 ? '+Inf' : '-Inf'
}

function escapeLabel(text: string): string {
  return /["\\\n]/.test(text)
    ? text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
    : text
}

function escapeHelp(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}
