import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { DecoderProcess } from './decoder-process.ts'
import type { SchemaJob } from './jobs.ts'

describe('http/decoder/decoder-process', () => {
  it('reports why its process did not start', async () => {
    const decoder = new DecoderProcess({ clock: realClock, logger: SILENT })
    const { execPath } = process
    process.execPath += '-missing'
    const result = decoder.run({} as SchemaJob, undefined, () => {})
    process.execPath = execPath
    await assert.rejects(result, { code: 'DECODER_FAILED', message: /did not start .*ENOENT/ })
  })
})
