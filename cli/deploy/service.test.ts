import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { withChecksum } from '../../kafka/metadata/identity/meta-properties.ts'
import { parseUnits } from '../server/launch.ts'
import { initCluster } from './init/init.ts'
import { expectSameData, expectSeparate, expectUsableDirectories } from './service.ts'
import { keysToInstall, ServiceFiles } from './service-files.ts'

function check(text: string, properties = ''): void {
  const settings = loadSettings({ file: { path: 'server.properties', text } })
  expectUsableDirectories(
    { files: new ServiceFiles('odradek'), settings },
    parseUnits(properties)[0]!,
  )
}

describe('cli/deploy/service', () => {
  before(function () {
    if (process.platform !== 'linux') skip(this, 'systemd runs only on Linux')
  })

  it('gives a further node its own paths, and the same user', () => {
    const files = new ServiceFiles('odradek-2')
    const text = files.template('odradek.service')
    assert.doesNotMatch(text, /\/(etc|opt|run|lib)\/odradek(?!-2)/)
    assert.match(text, /^User=odradek\n.*\nStateDirectory=odradek-2$/m)
  })

  it("installs a node's folder, unless that would leave its data behind", () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-service-'))
    const dir = scratch.path
    initCluster(['2=10.0.0.2'], { dir, days: '1' })
    const [files, folder] = [new ServiceFiles('odradek-2'), join(dir, 'node-2')]
    const written = new Map(files.filesFrom(folder))
    const load = (text: string) => loadSettings({ file: { path: 'server.properties', text } })
    const settings = load(written.get(files.settingsFile)!)
    assert.match(written.get(settings.text('ssl.keystore.location'))!, /PRIVATE KEY/)
    assert.match(written.get(settings.text('ssl.truststore.location'))!, /CERTIFICATE/)
    assert.match(written.get(settings.text('secrets.key.file'))!, /^\S{44}$/m)
    const install = (installed?: string) => () =>
      expectSameData(folder, { files, settings }, installed ? load(installed) : undefined)
    install()()
    writeFileSync(join(dir, 'meta.properties'), '')
    assert.throws(install(`node.id=2\nlog.dirs=${dir}`), /set log\.dirs/)
    mkdirSync(join(folder, 'data'))
    writeFileSync(join(folder, 'data/meta.properties'), '')
    assert.throws(install(), /set log\.dirs/)
  })

  it("keeps the installed keys, unless they are another cluster's", () => {
    using dir = mkdtempDisposableSync(join(tmpdir(), 'odradek-service-'))
    const [given, installed] = [join(dir.path, 'given'), join(dir.path, 'installed')]
    writeFileSync(given, 'first\n')
    assert.equal(keysToInstall(given, installed), 'first\n')
    writeFileSync(installed, 'second\nfirst\n')
    assert.equal(keysToInstall(given, installed), 'second\nfirst\n')
    writeFileSync(installed, 'other\n')
    assert.throws(() => keysToInstall(given, installed), /none of the keys/)
  })

  it('rejects a node that shares a directory or a port with another', () => {
    const node = (id: number, port: number, more: string) => {
      const text = `node.id=${id}\nlisteners=PLAINTEXT://:${port}\n${more}`
      const settings = loadSettings({ file: { path: 'server.properties', text } })
      return { files: new ServiceFiles(`odradek-${id}`), settings }
    }
    const add = (port: number, more: string) => () =>
      expectSeparate(node(2, port, more), node(1, 9092, 'log.dirs=/srv/a'))
    assert.throws(add(9192, 'log.dirs=/srv/a/b'), /share \/srv\/a\/b with node 1 .* log\.dirs/)
    assert.throws(add(9092, 'log.dirs=/srv/ab'), /share port 9092 .* change listeners/)
    assert.throws(add(9192, 'log.dirs=/srv/ab'), /share port 9644 .* change http\.address/)
    add(9192, 'log.dirs=/srv/ab\nhttp.address=127.0.0.1:9744')()
  })

  it("rejects another node's directory", () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-service-'))
    const directory = scratch.path
    const id = 'Zm9vYmFyYmF6cXV4cXV1eA'
    const lines = ['version=1', 'node.id=1', `cluster.id=${id}`, `directory.id=${id}`]
    writeFileSync(join(directory, 'meta.properties'), withChecksum(lines))
    check(`node.id=1\nlog.dirs=${directory}`)
    assert.throws(() => check(`node.id=2\nlog.dirs=${directory}`), /belongs to node 1/)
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
