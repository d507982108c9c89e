/** A joined line is hidden only if the message names its setting, so every message must do so. */
import assert from 'node:assert/strict'
import { messageOf } from '../../base/errors.ts'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { loadSettings } from './load.ts'

function outputOf(text: string): string {
  try {
    return loadSettings({ file: { path: 'f', text } }).notes.join()
  } catch (error) {
    return messageOf(error)
  }
}

describe('kafka/config: a line that a backslash joins to a value', () => {
  it('is quoted in no error and no note', () => {
    const outputs = BROKER_SETTINGS.flatMap(({ name }) =>
      ['', 'PLAINTEXT://a:1,'].map((value) => outputOf(`node.id=1\n${name}=${value}\\\nhunter2\n`)),
    )
    assert.deepEqual(
      outputs.filter((output) => /hunter2/i.test(output)),
      [],
    )
  })
})
