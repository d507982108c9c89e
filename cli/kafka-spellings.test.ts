import assert from 'node:assert/strict'
import type { Command } from 'commander'
import { KAFKA_OPTIONS, withOwnSpellings } from './kafka-spellings.ts'
import { makeProgram } from './program.ts'

function* leavesOf(command: Command, path: string[] = []): Generator<[Command, string[]]> {
  if (command.commands.length === 0) yield [command, path]
  for (const one of command.commands) yield* leavesOf(one, [...path, one.name()])
}

describe('cli/kafka-spellings', () => {
  let program: Command
  before(async () => {
    program = await makeProgram()
  })
  const own = (line: string) => withOwnSpellings(program, line.split(' ')).join(' ')

  it('replaces each option in every command that has its counterpart, and in no other', () => {
    for (const [kafka, replacement] of Object.entries(KAFKA_OPTIONS)) {
      let count = 0
      for (const [{ options }, path] of leavesOf(program)) {
        const applies = options.some(({ long }) => long === replacement.split(' ')[0])
        const name = path.join(' ')
        assert.equal(own(`${name} ${kafka} x`), `${name} ${applies ? replacement : kafka} x`)
        if (applies) count++
      }
      assert.ok(count > 0, kafka)
    }
  })

  it('makes the topic or the group the first argument', () => {
    assert.equal(own('produce hello --topic t --broker-list=b'), 'produce t hello --bootstrap b')
    assert.equal(own('topic alter -p 2 --topic=t'), 'topic alter t -p 2')
    assert.equal(own('group reset --topic t --group g'), 'group reset g --topic t')
    assert.equal(own('produce --topic a --topic b'), 'produce a --topic b')
  })

  it('changes no value', () => {
    for (const line of [
      'produce t -k --topic x',
      'produce t -- --broker-list',
      'user add --user a',
    ]) {
      assert.equal(own(line), line)
    }
  })
})
