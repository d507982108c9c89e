import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { EXIT } from '../client/session.ts'
import { launchOfUnit, parseUnits, parseVariables } from './launch.ts'
import { settingsOfLaunch } from './settings-file.ts'

describe('cli/server/launch', () => {
  let directory = ''
  const write = (name: string, text: string) => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const odradek = (...words: string[]) =>
    spawnSync(process.execPath, [PROGRAM, ...words], { encoding: 'utf8' })

  const silent = createServer((socket) => socket.destroy())

  before(async () => {
    await once(silent.listen(0, '127.0.0.1'), 'listening')
    directory = mkdtempSync(join(tmpdir(), 'odradek-launch-'))
  })
  after(() => {
    silent.close()
    rmSync(directory, { recursive: true })
  })

  it("applies a unit's variables, environment files and flags in the order of systemd", () => {
    const file = write('unit.properties', 'node.id=1\nnum.partitions=1\nbroker.rack=a\n')
    const variables = write('node.env', '# A comment\nODRADEK_NUM_PARTITIONS="3"\n')
    const flags = '--set node.id=7 log.retention.hours=5 --log-level warn --profile=dev'
    const [other, unit] = parseUnits(
      [
        'Id=odradek-backup.service\n',
        `ExecStart={ argv[]=odradek start ${file} ${flags} ; ignore_errors=no }`,
        'Environment=ODRADEK_NUM_PARTITIONS=2 "ODRADEK_BROKER_RACK=hall b"',
        `EnvironmentFiles=${variables} (ignore_errors=no)`,
        'Id=odradek.service',
      ].join('\n'),
    )
    assert.deepEqual(other!.words, [])
    const launch = launchOfUnit(unit!, file, { set: ['log.retention.hours=6'] })
    const settings = settingsOfLaunch(launch)
    const names = ['node.id', 'num.partitions', 'broker.rack', 'log.retention.hours']
    assert.deepEqual(
      names.map((name) => settings.text(name)),
      ['7', '3', 'hall b', '6'],
    )
    assert.equal(launch.profile, 'dev')
  })

  it('reads the quoting of environment files', () => {
    const text = 'A=x=[y=1]\n B = \'a\\b\' \n;C=1\nD="say \\"hi\\""\nE=a\\\nb\n'
    assert.deepEqual(parseVariables(text), { A: 'x=[y=1]', B: 'a\\b', D: 'say "hi"', E: 'ab' })
  })

  it('stops on SIGTERM while it waits for the quorum, even as PID 1', async function () {
    if (process.platform === 'win32') skip(this, 'Windows has no signals')
    const settings = [
      'node.id=1',
      `log.dirs=${join(directory, 'waiting')}`,
      'listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0',
      'controller.listener.names=CONTROLLER',
      'process.roles=broker',
      `controller.quorum.voters=2@127.0.0.1:${(silent.address() as AddressInfo).port}`,
      'http.address=127.0.0.1:0',
    ]
    // Like PID 1, a process with this handler is not ended by the signal's default action.
    const init = write('init.cjs', "process.on('SIGTERM', () => {})")
    const file = write('waiting.properties', settings.join('\n'))
    const words = ['-r', init, PROGRAM, 'start', file]
    const child = spawn(process.execPath, words, { timeout: 25_000, killSignal: 'SIGKILL' })
    silent.once('connection', () => child.kill('SIGTERM'))
    assert.deepEqual(await once(child, 'exit'), [0, null])
  })

  it('gives start, doctor and recover the same flags', () => {
    const file = write('valid.properties', 'node.id=1\n')
    for (const command of [['start'], ['doctor'], ['cluster', 'recover']]) {
      const { stdout, stderr } = odradek(...command, file, '--set', 'num.partitions=many')
      assert.match(stdout + stderr, /--set num.partitions/, command.join(' '))
    }
  })

  it('exits with the code that prevents a restart if the configuration is invalid', () => {
    for (const line of ['log.retention.hour=1', 'http.address=:0']) {
      const file = write('invalid.properties', `node.id=1\n${line}\n`)
      assert.equal(odradek('start', file).status, EXIT.usage, line)
    }
  })
})
