import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import type { Command } from 'commander'
import { UserError } from '../base/errors.ts'
import { closedAddress } from '../base/testing/closed-address.ts'
import { PROGRAM } from '../base/testing/program.ts'
import { ClientError, NoBrokerError } from '../libraries/client/errors.ts'
import { addressesOf, DEFAULT_BOOTSTRAP, EXIT, withCluster } from './client/session.ts'
import { planNodes } from './dev/dev-node.ts'
import { makeProgram } from './program.ts'

function odradek(...words: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [PROGRAM, ...words], {
    encoding: 'utf8',
  })
  return { status, stdout, stderr }
}

function* commandsBelow(command: Command): Generator<Command> {
  for (const one of command.commands) {
    yield one
    yield* commandsBelow(one)
  }
}

describe('cli/program', () => {
  it('describes each command and each option', async () => {
    let count = 0
    for (const command of commandsBelow(await makeProgram())) {
      count++
      assert.notEqual(command.description(), '', command.name())
      for (const { flags, description } of command.options) {
        assert.notEqual(description, '', `${command.name()} ${flags}`)
      }
    }
    assert.ok(count > 30, `${count} commands`)
  })

  it('prints help with examples to stderr when no command is given', () => {
    const { status, stdout, stderr } = odradek()
    assert.equal(status, EXIT.usage)
    assert.equal(stdout, '')
    assert.match(stderr, /odradek dev +Run three local nodes/)
    const help = odradek('--help').stdout
    assert.match(help, /Exit codes: 0 ok/)
    assert.ok(!help.includes('\u001b'), 'no colours where there is no terminal')
  })

  it('reports a bad command or address without a stack trace', async () => {
    for (const [words, code, pattern] of [
      [['bogus'], EXIT.usage, /unknown command 'bogus'/],
      [['topic', 'lst'], EXIT.usage, /Did you mean list\?/],
      [['topic', 'list', '-b', 'nowhere'], EXIT.usage, /HOST:PORT, not 'nowhere'/],
      [['topic', 'list', '-b', await closedAddress()], EXIT.unreachable, /no broker is reachable/],
      [['start', 'no-such-file'], EXIT.usage, /no-such-file: no such file/],
    ] as const) {
      const { status, stdout, stderr } = odradek(...words)
      assert.equal(status, code, stderr)
      assert.equal(stdout, '')
      assert.match(stderr, pattern)
      assert.doesNotMatch(stderr, /\n\s+at /)
    }
  })

  it('suggests `odradek dev` only if the default address is unreachable', async () => {
    const options = { output: 'text', timeout: '1000' }
    const nobody = () => Promise.reject(new NoBrokerError('unreachable', 'no broker is reachable'))
    const asked = (bootstrap: string) => withCluster({ ...options, bootstrap }, nobody)
    await assert.rejects(asked(DEFAULT_BOOTSTRAP), /start a cluster with `odradek dev`/)
    await assert.rejects(asked('127.0.0.1:9093'), { message: 'no broker is reachable' })
    const away = () => Promise.reject(new ClientError('unreachable', 'no connection to a:9092'))
    const leaderIsAway = withCluster({ ...options, bootstrap: '127.0.0.1:9092' }, away)
    await assert.rejects(leaderIsAway, /no connection to a:9092: a node of the cluster may be down/)
  })

  it('rejects an option that is empty, repeated or lacks its value', async () => {
    for (const words of [
      ['consume', 't', '-g', ''],
      ['consume', 't', '-p', '0', '-p', '1'],
      ['consume', 't', '-g', '--from-beginning'],
      ['topic', 'create', 't', '-r', '1', '-r', '3'],
    ]) {
      const program = await makeProgram(words[0])
      program.hook('preAction', () => assert.fail(`accepted: ${words.join(' ')}`))
      await assert.rejects(program.parseAsync(words, { from: 'user' }), { exitCode: EXIT.usage })
    }
  })

  it('defaults to every node of `odradek dev`', () => {
    const nodes = planNodes('', 3, 9092).map(({ kafka }) => kafka)
    assert.deepEqual(addressesOf(DEFAULT_BOOTSTRAP), nodes)
  })

  it('parses host names and IPv6 addresses with their ports', () => {
    assert.deepEqual(addressesOf('a:1, [::1]:9092'), ['a:1', '[::1]:9092'])
    for (const odd of ['', 'a', 'a:', ':1', '::1', 'a:1,', 'http://a:1/', 'a:0', 'a:65536']) {
      assert.throws(() => addressesOf(odd), UserError, odd)
    }
  })
})
