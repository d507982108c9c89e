/**
 * Renders the plain manifests from the chart, for users without Helm. After changing the chart, run
 * `HELM=/path/to/helm node tools/deploy/write-manifests.ts`.
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { plainManifests, render } from './chart.ts'

const file = fileURLToPath(new URL('../../deploy/kubernetes/odradek.yaml', import.meta.url))
writeFileSync(file, plainManifests(await render(process.env['HELM'] ?? 'helm', [])))
