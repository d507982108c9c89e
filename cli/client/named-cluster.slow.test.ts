/** Runs every command with a file that names a cluster, and records where it would connect. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import { PROGRAM } from '../../base/testing/program.ts'
import { makeProgram } from '../program.ts'

const NAMED = '192.0.2.1:9092'
/** Opens no connection. The default registry may be asked for its cluster, and seems to be down. */
const RECORDER = `
  require('node:net').Socket.prototype.connect = function (...args) {
    const [{ host, port }] = args.flat()
    if (/^8.81$/.test(port)) return process.nextTick(() => this.destroy(new Error('down'))), this
    console.error('connects to ' + host + ':' + port)
    process.exit()
  }`
/** These act on the node of this machine. */
const LOCAL = ['service install', 'cluster recover', 'node drain']
const ARGUMENTS: Readonly<Record<string, string>> = {
  directory: 'a-0',
  file: 'a.avsc',
  'limit=value': 'producer_byte_rate=1',
  operation: 'read',
  partition: 'a:0',
  source: NAMED,
  url: `http://${NAMED}`,
}
/** What each command needs besides its required arguments. */
const MORE: Readonly<Record<string, string>> = {
  'acl allow': '--user a --topic a',
  'acl deny': '--user a --topic a',
  apply: 'cluster.json',
  'cluster alter': '--config a=1',
  'group alter': '--config a=1',
  'group reset': '--to 1',
  'partition move': '1',
  'partition skip-corrupt': '--offsets 1',
  produce: 'a',
  'queue cancel': '--id a',
  'quota delete': '--user a',
  'quota set': '--user a',
  sql: 'from"a"',
  'topic alter': '--partitions 1',
  'transaction abort': 'a',
}

const leavesOf = (command: Command, names: string[] = []): [string[], Command][] =>
  command.commands.length === 0
    ? [[names, command]]
    : command.commands.flatMap((child) => leavesOf(child, [...names, child.name()]))

describe('cli/client: a cluster that --command-config names', () => {
  it('is the only one to which any command connects', async () => {
    const cwd = mkdtempSync(join(tmpdir(), 'odradek-test-'))
    writeFileSync(join(cwd, 'client.properties'), `\uFEFFbootstrap.servers=${NAMED}`, 'utf16le')
    writeFileSync(join(cwd, 'recorder.cjs'), RECORDER)
    writeFileSync(join(cwd, 'a.avsc'), '"int"')
    writeFileSync(join(cwd, 'cluster.json'), '{ "topics": { "a": {} } }')
    mkdirSync(join(cwd, 'a-0'))
    writeFileSync(join(cwd, 'a-0', `${'0'.repeat(20)}.log`), '')
    const others: string[] = []
    for (const [names, command] of leavesOf(await makeProgram())) {
      const name = names.join(' ')
      if (LOCAL.includes(name) || !command.options.some((one) => one.long === '--command-config'))
        continue
      const given = command.registeredArguments
        .filter((one) => one.required)
        .map((one) => ARGUMENTS[one.name()] ?? '1')
      const yes = command.options.some((one) => one.long === '--yes') ? ['--yes'] : []
      const words = [...names, ...given, ...(MORE[name]?.split(' ') ?? []), ...yes]
      const { stderr } = spawnSync(process.execPath, ['-r', './recorder.cjs', PROGRAM, ...words], {
        cwd,
        env: { ODRADEK_COMMAND_CONFIG: 'client.properties' },
        encoding: 'utf8',
      })
      if (!stderr.includes(NAMED)) others.push(`${name}: ${stderr}`)
    }
    rmSync(cwd, { recursive: true })
    assert.deepEqual(others, [])
  }).timeout(300_000)
})
