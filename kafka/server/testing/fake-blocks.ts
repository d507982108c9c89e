/** Shared blocks without threads. A returned block is overwritten, to show a use after that. */
import assert from 'node:assert/strict'
import type { SharedBlocks } from '../../../base/network.ts'

const BLOCK_BYTES = 1024 * 1024

export class FakeBlocks implements SharedBlocks {
  /** With 0, the server behaves as without network threads. */
  count = 0
  loans = 0
  readonly lent = new Set<Buffer>()

  get lendableBytes(): number {
    return this.lent.size < this.count ? BLOCK_BYTES : 0
  }

  lend(): Buffer {
    assert.ok(this.lendableBytes > 0, 'a block is free')
    const block = Buffer.alloc(BLOCK_BYTES)
    this.lent.add(block)
    this.loans++
    return block
  }

  giveBack(block: Buffer): void {
    assert.ok(this.lent.delete(block.fill(0xdb)), 'a block is returned once')
  }

  verify(): Promise<boolean> {
    return assert.fail('a fake partition checks no CRC')
  }
}
