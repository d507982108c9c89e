/** The product knows only today's interface and formats. Its past is in `migrations` folders. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { VERSION } from '../../node/version.ts'
import { productSources, ROOT } from '../test/files.ts'

/** This file states the current version, and the oldest that it can run beside. */
const VERSION_FILE = 'node/version.ts'
const CLIENT_VERSION = `clientSoftwareVersion: '${VERSION}'`

const SHORT = String.raw`(?<![\w.-])0\.[1-9]\d?(?![\w%]|\.\d| m?s\b)`
const RULES = [
  /(?<![\d.])0\.[1-9]\d?\.(?:\d\d?|x)(?!\d|\.\d)/,
  /[A-Za-z]_?0_[1-9](?!\d)/,
  new RegExp(String.raw`\b(?:version|release|odradek|since|before|until)s? v?${SHORT}`, 'i'),
  new RegExp(String.raw`(?:\/\/|^\s*\/?\*).*${SHORT}(?! rather than)`),
]
/** Kafka's releases before 1.0 had three or four parts. */
const OF_KAFKA = /Kafka (?:before )?0\.[\d.]+/g

const namesRelease = (line: string): boolean =>
  RULES.some((rule) => rule.test(line.replace(CLIENT_VERSION, '').replace(OF_KAFKA, '')))

describe('tools/checks/releases', () => {
  it('recognises a release number, and no other number', () => {
    const releases = [
      '// 0.6 writes this field.',
      ' * Nodes of 0.4.0 omit it.',
      "throw new Error('this needs Odradek 0.3 or later')",
      "if (peer.version === '0.5.1') return",
      'const FORMAT_OF_0_2 = 4',
    ]
    const others = [
      'const SHARE = 0.75',
      'if (random.chance(0.5)) tear()',
      '// The bounds double from 0.5 ms.',
      "listen('10.0.0.1', '0.0.0.0', '127.0.0.1')",
      "const TYPE = 'text/plain; version=0.0.4'",
      "const UID = '0.9.2342.19200300.100.1.1'",
      'const LIMIT_MS = 10_000',
    ]
    assert.deepEqual([...releases, ...others].filter(namesRelease), releases)
  })

  it('finds no release number outside the migrations', () => {
    const found = productSources()
      .filter((path) => !path.includes('/migrations/') && path !== VERSION_FILE)
      .flatMap((path) =>
        readFileSync(ROOT + path, 'utf8')
          .split('\n')
          .flatMap((line, at) => (namesRelease(line) ? `${path}:${at + 1}: ${line.trim()}` : [])),
      )
    assert.equal(found.join('\n'), '')
  })
})
