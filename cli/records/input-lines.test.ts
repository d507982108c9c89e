import assert from 'node:assert/strict'
import { linesOf } from './input-lines.ts'

async function read(chunks: readonly Buffer[], charset?: string): Promise<Buffer[]> {
  const all: Buffer[] = []
  for await (const lines of linesOf(chunks, { charset, notify: () => {} })) all.push(...lines)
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

  it('keeps bytes that are not text, even if they start like a BOM', async () => {
    for (const line of ['0096ff', 'fffe0001', 'feff', '610d62', '61efbbbf']) {
      assert.deepEqual(await read([hex(`${line}0a`)]), [hex(line)])
    }
    assert.deepEqual(await read([hex('efbbbf610d0a')], 'binary'), [hex('efbbbf610d')])
  })

  it('rejects UTF-16 without a BOM, and input that is not in the named charset', async () => {
    await assert.rejects(read([utf16('one\ntwo\n')]), /--charset utf-16le/)
    await assert.rejects(read([utf16('one\ntwo\n').swap16()]), /--charset utf-16be/)
    await assert.rejects(read([hex('61ff0a')], 'utf-8'), /not valid utf-8/)
  })
})
