import assert from 'node:assert/strict'
import { StorageError } from '../../base/errors.ts'
import { withStorageHint } from './storage-errors.ts'

describe('cli/server/storage-errors', () => {
  it('tells a misplaced directory from a misplaced file', () => {
    const hint = (code: StorageError['code']) =>
      String(withStorageHint(new StorageError(code, 'data/t-0', 'open')))
    assert.match(hint('EISDIR'), /found a directory instead of a file/)
    assert.match(hint('ENOTDIR'), /found a file instead of a directory/)
  })
})
