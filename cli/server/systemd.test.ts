import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SimWorld } from '../../base/sim/world.ts'
import { skip } from '../../base/testing/skip.ts'
import { skipWithout } from '../../base/testing/skip-without.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { SystemdNotice, sendToSystemd } from './systemd.ts'

describe('cli/server/systemd', () => {
  const sent: string[] = []
  const send = (field: string) => sent.push(field)
  beforeEach(() => {
    sent.length = 0
  })

  it('reports readiness after a timeout, so the first node does not block boot', async () => {
    const world = new SimWorld(SEED)
    const notice = new SystemdNotice(world.host('a').boot().clock, send)
    await world.runFor(4000)
    assert.deepEqual(sent, [])
    await world.runFor(4000)
    assert.deepEqual(sent, ['READY=1'])
    notice.stopping()
    assert.deepEqual(sent, ['READY=1', 'STOPPING=1'])
  })

  it('reports readiness as soon as the node serves, and nothing after a failed start', async () => {
    const world = new SimWorld(SEED)
    const { clock } = world.host('a').boot()
    new SystemdNotice(clock, send).ready()
    new SystemdNotice(clock, send).cancel()
    await world.runFor(20_000)
    assert.deepEqual(sent, ['READY=1'])
  })

  it('keeps the sending process in the process table for systemd', async function () {
    if (process.platform !== 'linux') skip(this, 'systemd is on Linux')
    skipWithout(this, 'sh', 'sleep')
    const directory = mkdtempSync(join(tmpdir(), 'odradek-'))
    const { PATH } = process.env
    const note = join(directory, 'note')
    try {
      const program = join(directory, 'systemd-notify')
      writeFileSync(
        program,
        `#!/bin/sh\necho "$$ $PPID $*" >"${note}.new"; mv "${note}.new" "${note}"\n`,
      )
      // The parent lives a hundred times as long, so that a busy machine does not miss it.
      const sleep = join(directory, 'sleep')
      writeFileSync(sleep, `#!/bin/sh\nPATH='${PATH}' exec sleep "$1"00\n`)
      for (const path of [program, sleep]) chmodSync(path, 0o755)
      process.env['PATH'] = `${directory}:${PATH}`
      process.env['NOTIFY_SOCKET'] = '/nobody'
      sendToSystemd('READY=1', 'STATUS=It serves.')
      await until('the note exists', () => existsSync(note))
      const [, pid, parent, output] = /^(\d+) (\d+) (.*)\n$/.exec(readFileSync(note, 'utf8'))!
      using _ = { [Symbol.dispose]: () => void process.kill(Number(parent)) }
      assert.equal(output, 'READY=1 STATUS=It serves.')
      await until('it is a zombie', () => /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8')))
      assert.ok(existsSync(`/proc/${pid}/cgroup`))
    } finally {
      process.env['PATH'] = PATH
      delete process.env['NOTIFY_SOCKET']
      rmSync(directory, { recursive: true })
    }
  })
})
