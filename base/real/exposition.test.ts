import assert from 'node:assert/strict'
import { closeSync, openSync } from 'node:fs'
import { Histogram, SECONDS_BUCKETS } from '../metrics.ts'
import { parseExposition } from '../testing/exposition.ts'
import { metricsSuite } from '../testing/metrics-suite.ts'
import { skip } from '../testing/skip.ts'
import { realClock } from './clock.ts'
import { FixedLabels, PrometheusMetrics } from './exposition.ts'

const textOf = async (page: Promise<readonly Buffer[]>) => Buffer.concat(await page).toString()

function start(hasProcess = false) {
  const metrics = new PrometheusMetrics(realClock, { hasProcess })
  return { metrics, scrape: () => textOf(metrics.render('prometheus')) }
}

metricsSuite('of a node', () => start())

describe('base/real/exposition', () => {
  it('includes process metrics, except those that promtool rejects', async () => {
    const { metrics, scrape } = start(true)
    metrics.register({
      name: 'x_total',
      type: 'counter',
      help: 'X.',
      collect: (emit) => emit({}, 1),
    })
    const families = parseExposition(await scrape())
    assert.equal(families.get('x_total')!.samples[0]!.value, 1)
    assert.ok(families.get('process_resident_memory_bytes')!.samples[0]!.value > 1_000_000)
    for (const kind of ['min', 'mean', 'p99']) {
      const { value } = families.get(`nodejs_eventloop_lag_${kind}_seconds`)!.samples[0]!
      assert.ok(value > 0 && value < 10, `${kind}: ${value}`)
    }
    for (const { name, type } of families.values()) {
      assert.ok(type === 'counter' || !name.endsWith('_total'), name)
    }
    metrics.close()
  })

  it('omits event loop delays if none was sampled since the last scrape', async () => {
    const { metrics, scrape } = start(true)
    await scrape()
    for (const [name, { samples }] of parseExposition(await scrape())) {
      if (!name.startsWith('nodejs_eventloop_lag_')) continue
      const { value } = samples[0]!
      assert.ok(Number.isNaN(value) || value < 1000, `${name}: ${value}`)
    }
    metrics.close()
  })

  it('yields to the event loop after the process metrics', async () => {
    let pauses = 0
    const soon = (run: () => void) => {
      pauses++
      realClock.soon(run)
    }
    const metrics = new PrometheusMetrics({ ...realClock, soon }, { hasProcess: true })
    let pausesBefore = 0
    const collect = () => {
      pausesBefore = pauses
    }
    metrics.register({ name: 'x_total', type: 'counter', help: 'X.', collect })
    await metrics.render('prometheus')
    assert.equal(pausesBefore, 1)
    metrics.close()
  })

  it('counts open files', async function () {
    if (process.platform !== 'linux') skip(this, 'the count is read from /proc')
    const { metrics, scrape } = start(true)
    const count = async () =>
      parseExposition(await scrape()).get('process_open_fds')!.samples[0]!.value
    await scrape()
    const before = await count()
    const opened = Array.from({ length: 50 }, () => openSync('/dev/null', 'r'))
    const after = await count()
    for (const file of opened) closeSync(file)
    assert.ok(Math.abs(after - before - 50) <= 3, `${before}, and 50 more: ${after}`)
    metrics.close()
  })

  it('renders cached label sets like any others', async () => {
    const { metrics, scrape } = start()
    const histogram = new Histogram(SECONDS_BUCKETS)
    histogram.observe(0.1)
    const labels = { topic: 'a"b\\c\nd', partition: '7' }
    for (const [name, used] of [
      ['a_seconds', labels],
      ['b_seconds', new FixedLabels(labels)],
    ] as const) {
      metrics.register({
        name,
        type: 'histogram',
        help: 'Same.',
        collect: (emit) => emit(used, histogram),
      })
    }
    const lines = (await scrape()).split('\n')
    const of = (name: string) =>
      lines.filter((line) => line.includes(name)).map((line) => line.replaceAll(name, ''))
    assert.deepEqual(of('a_seconds'), of('b_seconds'))
    assert.equal(of('a_seconds').length, 2 + SECONDS_BUCKETS.length + 1 + 2)
  })

  it('renders OpenMetrics on request', async () => {
    const { metrics } = start(true)
    metrics.register({
      name: 'x_total',
      type: 'counter',
      help: 'X.',
      collect: (emit) => emit({}, 1),
    })
    const text = await textOf(metrics.render('openmetrics'))
    assert.match(text, /^# TYPE x counter\nx_total 1$/m)
    assert.match(text, /\n# EOF\n$/)
    metrics.close()
  })

  it('yields within a large family, and shares one rendering among scrapes', async () => {
    // Time advances on every read of the clock.
    let ms = 0
    let pauses = 0
    const monotonicMs = () => {
      ms += 10
      return ms
    }
    const soon = (run: () => void) => {
      pauses++
      realClock.soon(run)
    }
    const metrics = new PrometheusMetrics(
      { ...realClock, monotonicMs, soon },
      { hasProcess: false },
    )
    let collected = 0
    metrics.register({
      name: 'long',
      type: 'gauge',
      help: 'Many.',
      collect(emit) {
        collected++
        for (let i = 0; i < 3000; i++) emit({ topic: 't', partition: String(i) }, i)
      },
    })
    const scrape = () => textOf(metrics.render('prometheus'))
    const [one, other] = await Promise.all([scrape(), scrape()])
    assert.equal(one, other)
    assert.equal(collected, 1)
    assert.ok(pauses >= 3000)
    const { samples } = parseExposition(one).get('long')!
    assert.deepEqual(
      samples.map(({ value }) => value),
      Array.from({ length: 3000 }, (_, i) => i),
    )
  })
})
