/** Plots the p99 latency of the delivery benchmarks against their rates, on logarithmic axes. */
import type { Measured } from './harness/benchmark.ts'

const PANEL = { width: 380, height: 270, left: 70, right: 350, top: 40, bottom: 220 }
const SYSTEMS = {
  odradek: { name: 'Odradek', color: '#0b62a4' },
  kafka: { name: 'Kafka', color: '#c24a00' },
  previous: { name: 'Previous release', color: '#666' },
}

function pointsOf({ figures }: Measured) {
  return Object.entries(figures).flatMap(([key, values]) =>
    key.endsWith('/s: p99 ms') ? [{ rate: Number.parseInt(key, 10), ...values }] : [],
  )
}

function scale(values: readonly number[], from: number, to: number): (value: number) => number {
  const [low, high] = [Math.min(...values), Math.max(...values)]
  return (value) => Math.round(from + ((to - from) * Math.log(value / low)) / Math.log(high / low))
}

function label(x: number, y: number, text: string | number, anchor = 'middle'): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${text.toLocaleString('en-US')}</text>`
}

function panel(series: readonly Measured[]): string[] {
  const { left, right, top, bottom } = PANEL
  const points = series.flatMap(pointsOf)
  const rates = [...new Set(points.map(({ rate }) => rate))]
  const ticks = [10 ** Math.floor(Math.log10(Math.min(...points.map(({ min }) => min))))]
  while (points.some(({ max }) => max > ticks.at(-1)!)) ticks.push(10 * ticks.at(-1)!)
  const [x, y] = [scale(rates, left + 10, right - 10), scale(ticks, bottom, top)]
  return [
    label((left + right) / 2, 22, `${series[0]!.row}: p99 latency in ms`),
    label((left + right) / 2, bottom + 38, 'records/s'),
    ...rates.map((rate) => label(x(rate), bottom + 18, rate)),
    ...ticks.map((ms) => `<path d="M${left} ${y(ms)}H${right}" stroke="#ddd"/>`),
    ...ticks.map((ms) => label(left - 6, y(ms) + 4, ms, 'end')),
    ...series.flatMap((one, at) => {
      const { name, color } = SYSTEMS[one.peer]
      const line = pointsOf(one).map(({ rate, median }) => `${x(rate)} ${y(median)}`)
      const bars = pointsOf(one).map(({ rate, min, max }) => `M${x(rate)} ${y(min)}V${y(max)}`)
      const path = `M${line.join('L')}${bars.join('')}`
      return [
        `<path d="${path}" fill="none" stroke="${color}" stroke-width="2"/>`,
        `<g fill="${color}">${label(right, bottom - 8 - 16 * at, name, 'end')}</g>`,
      ]
    }),
  ]
}

/** Returns an SVG image with the medians and ranges, or undefined if no result has two rates. */
export function latencyPlot(results: readonly Measured[]): string | undefined {
  const curves = results.filter((one) => pointsOf(one).length > 1)
  const rows = [...new Set(curves.map(({ row }) => row))]
  if (rows.length === 0) return undefined
  const size = `width="${PANEL.width * rows.length}" height="${PANEL.height}"`
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="13">`,
    '<title>p99 latency against the rate</title>',
    `<rect ${size} fill="#fff"/>`,
    ...rows.flatMap((row, at) => [
      `<g transform="translate(${PANEL.width * at})">`,
      ...panel(curves.filter((one) => one.row === row)),
      '</g>',
    ]),
    '</svg>\n',
  ].join('\n')
}
