/*
 * Loaded into a node with `--import` by rows that ask how long its loop stands still: writes the
 * longest time of each quarter of a second to the node's own file, one line each.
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
