/**
 * Generates the dashboard JSON files. After changing a dashboard, run `node
 * tools/dashboards/write.ts`.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DASHBOARDS } from './dashboards.ts'
import { renderDashboard } from './panels.ts'

const directory = join(import.meta.dirname, '../../deploy/grafana/dashboards')
mkdirSync(directory, { recursive: true })
for (const plan of DASHBOARDS) {
  const text = `${JSON.stringify(renderDashboard(plan), null, 2)}\n`
  writeFileSync(`${directory}/${plan.uid}.json`, text)
}
