/**
 * Renders the plain manifests from the chart, for users without Helm. After changing the chart, run
 * `HELM=/path/to/helm node tools/deploy/write-manifests.ts`.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { plainManifests, render } from './chart.ts'

const file = join(import.meta.dirname, '../../deploy/kubernetes/odradek.yaml')
writeFileSync(file, plainManifests(await render(process.env['HELM'] ?? 'helm', [])))
