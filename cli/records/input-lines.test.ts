import assert from 'node:assert/strict'
import { isUtf8 } from 'node:buffer'
import * as fc from 'fast-check'
import { bufferOf } from '../../base/wire/batch/new-value.ts'
import { linesOf } from './input-lines.ts'

async function read(chunks: readonly Buffer[], charset?: string): Promise<Buffer[]> {
  const all: Buffer[] = []
  for await (const { lines } of linesOf(chunks, { charset, notify: () => {} }))
    all.push(...lines.map(bufferOf))
  return all
}

const hex = (text: string) => Buffer.from(text, 'hex')
const utf16 = (text: string) => Buffer.from(text, 'utf16le')

describe('cli/records/input-lines', () => {
  it('reads the same lines from any encoding, wherever the chunks end', async () => {
    const expected = ['k:é€', '', 'last'].map((line) => Buffer.from(line))
    const text = 'k:é€\r\n\nlast'
    for (const [bytes, charset] of [
      [Buffer.from(text)],
      [Buffer.from(`\uFEFF${text}\n`)],
      [utf16(`\uFEFF${text}`)],
      [utf16(`\uFEFF${text}`).swap16()],
      [utf16(text), 'utf-16le'],
      [hex('6b3ae9800d0a0a6c617374'), 'windows-1252'],
    ] as const) {
      for (let at = 1; at < bytes.length; at++) {
        const chunks = [bytes.subarray(0, at), bytes.subarray(at)]
        assert.deepEqual(await read(chunks, charset), expected, `${bytes.toString('hex')} at ${at}`)
      }
    }
  })

  it('keeps bytes that are not text', async () => {
    for (const line of ['0096ff', '6100', '610d62', '61efbbbf']) {
      assert.deepEqual(await read([hex(`${line}0a`)]), [hex(line)])
    }
    assert.deepEqual(await read([hex('efbbbf610d0a')], 'binary'), [hex('efbbbf610d')])
  })

  it('marks the lines of a chunk as text exactly if none deserves a warning', () => {
    const piece = fc.constantFrom('61', '0a', '0a', '0d0a', 'c3a9', '0d', '00', 'c3')
    return fc.assert(
      fc.property(fc.array(piece, { maxLength: 5 }), async (pieces) => {
        const chunk = hex(`${pieces.join('')}0a`)
        for await (const { lines, isText } of linesOf([chunk], { notify: () => {} })) {
          const isPlain = (line: Buffer) => isUtf8(line) && !line.includes(0) && !line.includes(13)
          assert.equal(isText, lines.map(bufferOf).every(isPlain))
        }
      }),
    )
  })

  it('yields the lines before one that is not in the named encoding', async () => {
    for (const [bytes, charset] of [
      [hex('610aff0a'), 'utf-8'],
      [hex('efbbbf610aff0a')],
      [hex('fffe61000a0000d80a00')],
    ] as const) {
      const lines = linesOf([bytes], { charset, notify: () => {} })
      assert.deepEqual((await lines.next()).value.lines.map(bufferOf), [hex('61')])
      await assert.rejects(lines.next(), /not valid utf-.*--charset/)
    }
  })
})
