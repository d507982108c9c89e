import assert from 'node:assert/strict'
import { NOT_PERMITTED } from '../../libraries/schemas/rest-types.ts'
import { type Command, decide } from './commands.ts'
import { RegistryState } from './state.ts'

describe('kafka/registry/commands', () => {
  for (const type of ['config', 'mode'] as const) {
    it(`rejects the ${type} of a further subject when the registry is full`, () => {
      const state = new RegistryState()
      const change = (subject: string, isSet = true) => {
        const command: Command =
          type === 'config'
            ? { type, subject, config: isSet ? { normalize: true } : null }
            : { type, subject, mode: isSet ? 'READONLY' : null, isForced: false }
        const { records } = decide(state, command, { nowMs: 0, bytesMax: 1000 })
        for (const record of records) state.replay(record)
      }
      for (const subject of ['a', 'b', 'c']) change(subject)
      assert.throws(() => change('d'), { code: NOT_PERMITTED })
      change('a')
      change('a', false)
      change('d')
    })
  }
})
