/**
 * Writes docs/reference/protocol.md and docs/reference/metrics.md: run `node
 * dist/tools/docs/write.js`.
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { metricsPage } from './metrics-page.ts'
import { protocolPage } from './protocol-page.ts'

const DOCS = fileURLToPath(new URL('../../../docs/reference/', import.meta.url))
writeFileSync(`${DOCS}protocol.md`, protocolPage())
writeFileSync(`${DOCS}metrics.md`, metricsPage())
