/** Time series charts. A null value leaves a gap, so that missing data never looks like zero. */
import { useEffect, useRef, useState } from 'preact/hooks'
import UPlot from 'uplot'
import { dateTime, UNKNOWN } from '../format.ts'
import { isDark, isUtc } from '../preferences.ts'

export interface Series {
  readonly label: string
  /** The name of a colour in the style sheet, such as `accent` or `n0`. */
  readonly colour: string
  readonly values: readonly (number | null)[]
}

interface ChartProps {
  readonly label: string
  readonly timesMs: readonly number[]
  readonly series: readonly Series[]
  readonly format: (value: number) => string
  readonly height?: number
}

/** The least time that the horizontal axis covers, so that the first samples are not stretched. */
const SPAN_MIN_S = 30

export function Chart(props: ChartProps) {
  const { label, timesMs, series, format, height = 168 } = props
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot | undefined>(undefined)
  const [cursor, setCursor] = useState<number | null>(null)
  const data = [timesMs.map((ms) => ms / 1000), ...series.map((one) => one.values)]
  const shape = series.map((one) => one.label).join()
  useEffect(() => {
    const element = box.current!
    const options = plotOptions(props, element.clientWidth, height, setCursor)
    const created = new UPlot(options, data as UPlot.AlignedData, element)
    plot.current = created
    const observer = new ResizeObserver(() => {
      created.setSize({ width: element.clientWidth, height })
    })
    observer.observe(element)
    return () => {
      observer.disconnect()
      created.destroy()
    }
  }, [shape, height, isDark(), isUtc()])
  useEffect(() => plot.current?.setData(data as UPlot.AlignedData), [timesMs, series])
  const at = cursor ?? timesMs.length - 1
  const cursorMs = cursor === null ? undefined : timesMs[cursor]
  return (
    <figure class="chart" aria-label={label}>
      <div ref={box} style={{ height: `${height}px` }} />
      <figcaption>
        {series.map(({ label, colour, values }) => (
          <span key={label} class={`legend ${colour}`}>
            {label} <b>{typeof values[at] === 'number' ? format(values[at]) : UNKNOWN}</b>
          </span>
        ))}
        {cursorMs !== undefined && <time>{dateTime(cursorMs, isUtc()).slice(11, 19)}</time>}
      </figcaption>
    </figure>
  )
}

/** uPlot's own range is undefined without samples, and days long with a single one. */
function timeRangeOf(seconds: ArrayLike<number>): [number, number] {
  const last = seconds[seconds.length - 1] ?? Date.now() / 1000
  return [Math.min(seconds[0] ?? last, last - SPAN_MIN_S), last]
}

function plotOptions(
  { series, format }: ChartProps,
  width: number,
  height: number,
  onCursor: (index: number | null) => void,
): UPlot.Options {
  const style = getComputedStyle(document.documentElement)
  const colour = (name: string) => style.getPropertyValue(`--${name}`).trim()
  const axis = { stroke: colour('muted'), font: `11px ${style.fontFamily}`, ticks: { show: false } }
  const clock = (seconds: number, step: number) =>
    dateTime(seconds * 1000, isUtc()).slice(11, step < 60 ? 19 : 16)
  return {
    width,
    height,
    padding: [8, 8, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? null)] },
    scales: {
      x: { range: ({ data }) => timeRangeOf(data[0]) },
      y: { range: (_, _min, max) => [0, max > 2 ? max * 1.15 : 3] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 70,
        grid: { show: false },
        values: (_, ticks, _axis, _space, step) => ticks.map((tick) => clock(tick, step)),
      },
      {
        ...axis,
        size: 48,
        space: 36,
        grid: { stroke: colour('line'), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...series.map((one) => ({
        stroke: colour(one.colour),
        fill: `${colour(one.colour)}${series.length > 2 ? '00' : '14'}`,
        width: 1.75,
        points: { show: false },
      })),
    ],
  }
}
