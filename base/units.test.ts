import assert from 'node:assert/strict'
import { nameText } from './units.ts'

describe('base/units', () => {
  it('does not let a name pose as a command or drive a terminal', () => {
    assert.equal(nameText('`rm`\n\u001b[2J\u202e'), '\\u{60}rm\\u{60}\\u{a}\\u{1b}[2J\\u{202e}')
    assert.equal(nameText('größe.v2 (eu)'), 'größe.v2 (eu)')
  })

  it('shortens a long name', () => {
    assert.equal(nameText('x'.repeat(121)), `${'x'.repeat(120)}…`)
  })
})
