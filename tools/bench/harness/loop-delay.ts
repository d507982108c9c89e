/**
 * Loaded into a node with `--import` by benchmarks that measure event loop stalls. Every 250 ms it
 * appends a line with the longest delay to the file named by LOOP_DELAY_FILE.
 */
import { appendFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'

const RESOLUTION_MS = 5
const PERIOD_MS = 250

const file = process.env['LOOP_DELAY_FILE']

if (file !== undefined) {
  const delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  delay.enable()
  const timer = setInterval(() => {
    appendFileSync(file, `${Date.now()} ${Math.round(delay.max / 1e6) - RESOLUTION_MS}\n`)
    delay.reset()
  }, PERIOD_MS)
  timer.unref()
}
