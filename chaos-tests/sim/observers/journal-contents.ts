/**
 * Reads the write-ahead journal from a simulated disk, following docs/internals/log-format.md
 * instead of relying on the product's own code.
 */
import type { SimDisk } from '../../../base/sim/disk.ts'

const SECTOR_BYTES = 512
const HEADER_BYTES = 160
const BODY_BYTES_AT = 20
const ENTRY_NAME_AT = 22

interface Manifest {
  readonly generations: readonly { readonly number: number; readonly salt: string }[]
  readonly released: readonly number[]
}

/** Returns what a segment would contain after a power loss now and a replay of the journal. */
export function withJournal(disk: SimDisk, logDirectory: string, segment: string): Buffer {
  const durable = (path: string) =>
    disk.exists(path) ? disk.durableContent(path) : Buffer.alloc(0)
  let content = Buffer.from(durable(segment))
  const text = /^\w{8} (.*)\n/.exec(durable(`${logDirectory}/write-ahead-manifest-0`).toString())
  if (text === null) return content
  const { generations, released }: Manifest = JSON.parse(text[1]!)
  for (const { number, salt } of generations) {
    for (const entry of entriesOf(durable(`${logDirectory}/.journal-${number % 2}`), salt)) {
      if (`${logDirectory}/${entry.path}` !== segment || released.includes(entry.writer)) continue
      const end = entry.position + entry.bytes.length
      if (end > content.length) content = Buffer.concat([content], end)
      entry.bytes.copy(content, entry.position)
    }
  }
  return content
}

function* entriesOf(file: Buffer, salt: string) {
  for (let frame = 0; file.toString('hex', frame, frame + 8) === salt;) {
    const end = frame + HEADER_BYTES + file.readUInt32BE(frame + BODY_BYTES_AT)
    if (end === frame + HEADER_BYTES) return
    for (let at = frame + HEADER_BYTES; at < end;) {
      const bytesAt = at + ENTRY_NAME_AT + file.readUInt16BE(at + 20)
      const bytes = file.subarray(bytesAt, bytesAt + file.readUInt32BE(at + 16))
      const name = file.toString('utf8', at + ENTRY_NAME_AT, bytesAt)
      const path = `${name}/${String(file.readBigUInt64BE(at + 4)).padStart(20, '0')}.log`
      yield { writer: file.readUInt32BE(at), path, position: file.readUInt32BE(at + 12), bytes }
      at = bytesAt + bytes.length
    }
    frame = Math.ceil(end / SECTOR_BYTES) * SECTOR_BYTES
  }
}
