/** The record batch that a produce benchmark sends. */
import { CODECS, compress } from '../../../base/wire/batch/compression.ts'
import { compressLz4 } from '../../../base/wire/batch/portable-blocks.ts'
import { recordBatch, sampleValues } from '../../rig/frames.ts'
import type { LoadJob } from './load-job.ts'

export function sampleBatch(job: LoadJob): Buffer {
  const { codec, recordCount, valueBytes } = job
  const values =
    job.isJson === true ? jsonValues(recordCount) : sampleValues(recordCount, valueBytes)
  if (codec === 'none') return recordBatch({ values })
  const apply = (records: Buffer) =>
    job.isOneBlock ? oneLz4Block(records) : compress(codec, records)
  return recordBatch({ values, compress: { codec: CODECS.indexOf(codec), apply } })
}

function oneLz4Block(records: Buffer): Buffer {
  // The codec puts the uncompressed size where the frame needs that of the block.
  const block = compressLz4(records)
  block.writeUInt32LE(block.length - 4)
  return Buffer.concat([Buffer.from('04224d18607073', 'hex'), block, Buffer.alloc(4)])
}

const PAGES = ['/', '/cart', '/checkout', '/search', '/products/shoes', '/products/books']
const COUNTRIES = ['DE', 'US', 'FR', 'JP', 'BR']

/** Page views of about 200 bytes each. */
function jsonValues(count: number): Buffer[] {
  let state = 1
  const below = (bound: number): number => {
    state = (Math.imul(state, 1664525) + 1013904223) | 0
    return (state >>> 8) % bound
  }
  return Array.from({ length: count }, (_, i) => {
    const view = {
      id: `${below(1e7).toString(16)}-${below(1e7).toString(16)}`,
      type: 'page_view',
      user: `user-${below(100_000)}`,
      page: PAGES[below(PAGES.length)],
      country: COUNTRIES[below(COUNTRIES.length)],
      durationMs: below(5000),
      at: new Date(1_700_000_000_000 + i * 37).toISOString(),
      client: { name: 'web', version: `4.${below(9)}.0` },
    }
    return Buffer.from(JSON.stringify(view))
  })
}
