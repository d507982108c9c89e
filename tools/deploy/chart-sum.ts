/** A checksum of the chart's sources, used to detect rendered manifests that are out of date. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'

/** Hashes the chart in `directory`. This does not need Helm. */
export function chartSum(directory: string): string {
  const hash = createHash('sha256')
  const templates = readdirSync(`${directory}/templates`, { recursive: true, encoding: 'utf8' })
  const paths = templates.map((path) => `templates/${path}`).filter((path) => /\.\w+$/.test(path))
  for (const path of ['Chart.yaml', 'values.yaml', ...paths.sort()]) {
    hash.update(`${path}\0${readFileSync(`${directory}/${path}`, 'utf8')}\0`)
  }
  return hash.digest('hex')
}
