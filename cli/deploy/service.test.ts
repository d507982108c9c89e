import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { withChecksum } from '../../kafka/metadata/identity/meta-properties.ts'
import { parseUnits } from '../server/launch.ts'
import { expectUsableDirectories } from './service.ts'

function check(text: string, properties = ''): void {
  const settings = loadSettings({ file: { path: 'server.properties', text } })
  expectUsableDirectories(settings, parseUnits(properties)[0]!)
}

describe('cli/deploy/service', () => {
  before(function () {
    if (process.platform !== 'linux') skip(this, 'systemd runs only on Linux')
  })

  it("rejects another node's directory", () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-service-'))
    try {
      const id = 'Zm9vYmFyYmF6cXV4cXV1eA'
      const lines = ['version=1', 'node.id=1', `cluster.id=${id}`, `directory.id=${id}`]
      writeFileSync(join(directory, 'meta.properties'), withChecksum(lines))
      check(`node.id=1\nlog.dirs=${directory}`)
      assert.throws(() => check(`node.id=2\nlog.dirs=${directory}`), /belongs to node 1/)
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('rejects a directory that the unit hides', () => {
    const unit = 'ProtectHome=yes\nPrivateTmp=yes'
    for (const name of ['log.dirs', 'metadata.log.dir']) {
      for (const path of ['/home/data/odradek', '/root', '/var/tmp/a', '../../../tmp/a']) {
        assert.throws(() => check(`node.id=1\n${name}=${path}`, unit), /hides/, path)
      }
    }
    check('node.id=1\nlog.dirs=/homes/odradek', unit)
    check('node.id=1\nlog.dirs=/home/data/odradek', 'ProtectHome=no')
  })
})
