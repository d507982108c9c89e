/**
 * Copies the Prometheus rules and Grafana dashboards into the chart, which can read only its own
 * files. After changing them, run `node tools/deploy/write-chart.ts`.
 */

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chartFiles } from './chart-files.ts'

const deploy = join(import.meta.dirname, '../../deploy/')
const directory = `${deploy}helm/odradek/files`
rmSync(`${directory}/dashboards`, { recursive: true, force: true })
mkdirSync(`${directory}/dashboards`, { recursive: true })
for (const [path, text] of chartFiles((file) => readFileSync(`${deploy}${file}`, 'utf8'))) {
  writeFileSync(`${directory}/${path}`, text)
}
