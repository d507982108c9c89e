/** Draws faults, throughput, latency and leaders as one SVG with one time axis. */
import { type Gap, lengthOf, type Span, type Write } from '../checkers/gaps.ts'
import type { Leader } from '../checkers/history.ts'
import type { Writes } from '../checkers/writes.ts'
import type { FaultSpan } from './faults.ts'
import { duration, escaped, instant, number } from './format.ts'

export interface TimelineData {
  readonly endMs: number
  /** When the simulation ended its faults. */
  readonly healMs: number | undefined
  /** Shorter gaps are not drawn. */
  readonly interruptionMs: number
  readonly faults: readonly FaultSpan[]
  readonly actions: readonly FaultSpan[]
  readonly writes: readonly Write[]
  readonly leaders: readonly Leader[]
  /** The gaps of each partition that was written to, in the order of the rows. */
  readonly gaps: ReadonlyMap<string, readonly Gap[]>
  readonly anomalies: Writes['anomalies']
}

const WIDTH = 1160
const LEFT = 132
const RIGHT = WIDTH - 18
const ROW = 19
const PLOT_HEIGHT = 110
const BUCKETS_MAX = 250
const CHARACTER_WIDTH = 6.2
const NODE_COLORS = ['#8ec1ea', '#8fd3b0', '#cdb0e6', '#e9dc7c', '#f2b3c6', '#c4c9cf']
const COLORS = {
  ok: '#2b6cb0',
  unknown: '#d9730d',
  refused: '#b0369b',
  fault: '#f3c27a',
  gap: '#1f2933',
  anomaly: '#d1242f',
}

type Legend = readonly (readonly [color: string, label: string])[]

export function timelineSvg(data: TimelineData): string {
  return new Timeline(data).draw()
}

class Timeline {
  readonly #data: TimelineData
  readonly #parts: string[] = []
  /** The top of the space that has not been drawn on. */
  #y = 0

  constructor(data: TimelineData) {
    this.#data = data
  }

  draw(): string {
    this.#faults()
    this.#throughput()
    this.#latency()
    this.#leaders()
    // A link in the table of faults reveals one of these outlines.
    for (const [at, fault] of this.#data.faults.entries()) {
      this.#bar(fault, 30, this.#y - 48, `id="fault-${at + 1}" class="outline"`)
    }
    const label = 'Faults, throughput, latency and leaders over time'
    const svg = `<svg viewBox="0 0 ${WIDTH} ${this.#y + 4}" role="img" aria-label="${label}">`
    return `${svg}${this.#parts.join('\n')}</svg>`
  }

  #faults(): void {
    const { faults, actions } = this.#data
    this.#heading('Faults', [])
    for (const kind of [...new Set(faults.map(({ name }) => name))].sort()) {
      const top = this.#row(kind)
      let freeMs = 0
      for (const fault of faults.filter(({ name }) => name === kind)) {
        const tip = `${kind} of ${fault.target} ${describe(fault)}`
        this.#bar(fault, top, ROW - 2, `class="fault" fill="${COLORS.fault}"`, tip)
        const [, node] = /\bn(?:ode )?(\d+)/.exec(fault.target) ?? []
        const labels = node === undefined ? [fault.target] : [`node ${node}`, node]
        if (fault.fromMs >= freeMs) this.#label(fault, top, labels)
        freeMs = Math.max(freeMs, fault.toMs)
      }
    }
    if (actions.length === 0) return
    const top = this.#row('operator actions')
    for (const action of actions) {
      const tip = `${action.name}: ${action.target} at ${instant(action.fromMs)}`
      this.#bar(action, top, ROW - 2, 'fill="#7b8794"', tip)
    }
  }

  #throughput(): void {
    const { writes, endMs, healMs } = this.#data
    const count = Math.max(1, Math.min(BUCKETS_MAX, Math.floor(endMs / 200)))
    const bucketMs = endMs / count
    const rates = new Array<number>(count).fill(0)
    for (const write of writes) {
      if (write.outcome !== 'ok') continue
      const { length } = write.op === 'send' ? write.values : write.rows
      rates[Math.min(count - 1, Math.floor(write.endMs! / bucketMs))]! += (length * 1000) / bucketMs
    }
    const peak = Math.max(...rates) || 1
    const step = roundUp(peak / 4)
    const ticks = Array.from({ length: Math.ceil(peak / step) + 1 }, (_, at) => at * step)
    this.#heading('Throughput, in acknowledged records per second', [
      [COLORS.fault, 'fault active'],
    ])
    const yOf = this.#plot(ticks.map(number))
    const steps = rates.map((rate, at) => `V${yOf(rate / step)}H${this.#x((at + 1) * bucketMs)}`)
    const style = `fill="${COLORS.ok}" fill-opacity=".25" stroke="${COLORS.ok}"`
    this.#parts.push(`<path ${style} d="M${LEFT} ${yOf(0)}${steps.join('')}V${yOf(0)}"/>`)
    if (healMs === undefined) return
    const [x, top] = [this.#x(healMs), this.#y - PLOT_HEIGHT]
    const side = healMs < 0.75 * endMs ? 1 : -1
    this.#parts.push(`<path class="axis" stroke-dasharray="4 3" d="M${x} ${top}V${this.#y}"/>`)
    this.#text(
      x + 6 * side,
      top + 13,
      side > 0 ? 'start' : 'end',
      'faults heal, and the load changes',
    )
  }

  /** Uses a logarithmic scale, so that normal latency stays visible next to a failover. */
  #latency(): void {
    const ended = this.#data.writes.filter(({ endMs }) => endMs !== undefined)
    const powerOf = ({ startMs, endMs }: Write) => Math.log10(Math.max(0.1, endMs! - startMs))
    const low = ended.reduce((least, one) => Math.min(least, Math.floor(powerOf(one))), 0)
    const high = ended.reduce((most, one) => Math.max(most, Math.ceil(powerOf(one))), 2)
    this.#heading('Latency of each batch, at the time it was sent', [
      [COLORS.ok, 'acknowledged'],
      [COLORS.unknown, 'indeterminate'],
      [COLORS.refused, 'rejected'],
    ])
    const yOf = this.#plot(
      Array.from({ length: high - low + 1 }, (_, at) => duration(10 ** (low + at))),
    )
    for (const outcome of ['ok', 'unknown', 'refused'] as const) {
      // One dot per pixel bounds the size of the file, however long the run is.
      const dots = new Set<string>()
      for (const one of ended.filter((write) => write.outcome === outcome)) {
        dots.add(`M${Math.round(this.#x(one.startMs))} ${Math.round(yOf(powerOf(one) - low))}h0`)
      }
      this.#parts.push(`<path class="dots" stroke="${COLORS[outcome]}" d="${[...dots].join('')}"/>`)
    }
    this.#timeAxis()
  }

  #leaders(): void {
    const { leaders, gaps, anomalies, interruptionMs } = this.#data
    const nodes = [...new Set(leaders.map(({ node }) => node))].sort((a, b) => a - b)
    this.#heading('Last observed leader', [
      ...nodes.map((node) => [colorOf(node), `node ${node}`] as const),
      [COLORS.gap, `gap over ${duration(interruptionMs)}`],
      ...(anomalies.size > 0 ? [[COLORS.anomaly, 'lost or duplicated'] as const] : []),
    ])
    this.#leaderRow('raft', 'controller')
    for (const [name, own] of gaps) {
      const top = this.#leaderRow(name, name)
      for (const gap of own.filter((one) => lengthOf(one) >= interruptionMs)) {
        const tip = `${name} acknowledged nothing ${describe(gap)}`
        this.#bar(gap, top + ROW - 5, 3, `fill="${COLORS.gap}"`, tip)
      }
      const marks = new Map<number, string>()
      for (const [{ topic, partition, startMs }, kind] of anomalies) {
        if (`${topic}-${partition}` !== name) continue
        marks.set(Math.round(this.#x(startMs)), `A record sent at ${instant(startMs)} was ${kind}`)
      }
      for (const [x, tip] of marks) {
        const circle = `<circle cx="${x}" cy="${top + 7}" r="4.5" fill="${COLORS.anomaly}">`
        this.#parts.push(`${circle}<title>${tip}</title></circle>`)
      }
    }
    this.#timeAxis()
  }

  #leaderRow(scope: string, label: string): number {
    const top = this.#row(label)
    for (const term of termsOf(this.#data.leaders, scope, this.#data.endMs)) {
      const tip = `${label}: node ${term.node} leads ${describe(term)}`
      this.#bar(term, top, ROW - 2, `fill="${colorOf(term.node)}"`, tip)
      this.#label(term, top, [String(term.node)])
    }
    return top
  }

  #heading(title: string, legend: Legend): void {
    const y = this.#y + 26
    this.#text(LEFT, y, 'heading', title)
    let x = RIGHT + 14
    for (const [color, label] of legend.toReversed()) {
      x -= Math.round(label.length * CHARACTER_WIDTH) + 28
      this.#parts.push(`<rect x="${x}" y="${y - 9}" width="10" height="10" fill="${color}"/>`)
      this.#text(x + 14, y, 'start', label)
    }
    this.#y += 35
  }

  /** Starts a labelled row, and returns its top. */
  #row(label: string): number {
    const top = this.#y
    this.#bar({ fromMs: 0, toMs: this.#data.endMs }, top, ROW - 2, 'fill="#f4f6f8"')
    const maxLength = Math.floor(LEFT / CHARACTER_WIDTH)
    const shown = label.length > maxLength ? `${label.slice(0, maxLength - 1)}…` : label
    this.#text(LEFT - 8, top + 12, 'end', shown)
    this.#y += ROW
    return top
  }

  /** Draws the shaded faults and a grid. Returns a function from a tick's index to its height. */
  #plot(ticks: readonly string[]): (tick: number) => number {
    const top = this.#y
    const yOf = (tick: number) => round(top + PLOT_HEIGHT * (1 - tick / (ticks.length - 1)))
    this.#parts.push(`<g opacity=".45" fill="${COLORS.fault}">`)
    for (const fault of this.#data.faults) {
      this.#bar(fault, top, PLOT_HEIGHT, 'fill-opacity=".6"', `${fault.name} of ${fault.target}`)
    }
    const grid = [
      ...ticks.map((_, at) => `M${LEFT} ${yOf(at)}H${RIGHT}`),
      ...this.#times().map((ms) => `M${this.#x(ms)} ${top}v${PLOT_HEIGHT}`),
    ]
    this.#parts.push(`</g><path class="grid" d="${grid.join('')}"/>`)
    for (const [at, label] of ticks.entries()) this.#text(LEFT - 8, yOf(at) + 4, 'end', label)
    this.#y += PLOT_HEIGHT
    return yOf
  }

  #timeAxis(): void {
    const ticks = this.#times().map((ms) => `M${this.#x(ms)} ${this.#y}v4`)
    this.#parts.push(`<path class="axis" d="M${LEFT} ${this.#y}H${RIGHT}${ticks.join('')}"/>`)
    this.#y += 17
    for (const ms of this.#times())
      this.#text(this.#x(ms), this.#y, 'middle', `${number(ms / 1000)} s`)
  }

  #times(): number[] {
    const stepMs = roundUp(this.#data.endMs / 14)
    return Array.from({ length: Math.floor(this.#data.endMs / stepMs) + 1 }, (_, at) => at * stepMs)
  }

  #bar(span: Span, top: number, height: number, attributes: string, tip?: string): void {
    const width = round(Math.max(1.5, this.#x(span.toMs) - this.#x(span.fromMs)))
    const box = `x="${this.#x(span.fromMs)}" y="${top}" width="${width}" height="${height}"`
    const title = tip === undefined ? '' : `<title>${escaped(tip)}</title>`
    this.#parts.push(`<rect ${box} ${attributes}>${title}</rect>`)
  }

  /** Writes the first of the labels that fits into a bar. */
  #label({ fromMs, toMs }: Span, top: number, labels: readonly string[]): void {
    const width = this.#x(toMs) - this.#x(fromMs)
    const label = labels.find(({ length }) => length * CHARACTER_WIDTH + 4 <= width)
    if (label !== undefined)
      this.#text(this.#x((fromMs + toMs) / 2), top + 12, 'middle inside', label)
  }

  #text(x: number, y: number, classes: string, text: string): void {
    this.#parts.push(`<text x="${x}" y="${y}" class="${classes}">${escaped(text)}</text>`)
  }

  #x(atMs: number): number {
    return round(LEFT + Math.min(1, atMs / this.#data.endMs) * (RIGHT - LEFT))
  }
}

/** Returns who led when. A lagging node may report an old epoch late, which is ignored. */
export function termsOf(
  leaders: readonly Leader[],
  name: string,
  endMs: number,
): (Span & { readonly node: number })[] {
  const changes: Leader[] = []
  const epochs = new Map<string, number>()
  for (const claim of leaders) {
    const { scope, epoch, node, atMs } = claim
    // In the simulation, the topic's ID follows the name of the partition.
    if (scope.split('/')[0] !== name || atMs >= endMs || epoch < (epochs.get(scope) ?? 0)) continue
    epochs.set(scope, epoch)
    if (changes.at(-1)?.node !== node) changes.push(claim)
  }
  return changes.map(({ node, atMs }, at) => {
    return { node, fromMs: atMs, toMs: changes[at + 1]?.atMs ?? endMs }
  })
}

const describe = (span: Span): string =>
  `from ${instant(span.fromMs)} for ${duration(lengthOf(span))}`

const colorOf = (node: number): string => NODE_COLORS.at((node - 1) % NODE_COLORS.length)!

const round = (value: number): number => Math.round(value * 10) / 10

/** Rounds up to 1, 2 or 5 times a power of ten. */
function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 2, 5].find((factor) => factor * power >= value) ?? 10)
}
