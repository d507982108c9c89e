import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../')

/** The source files that contain each client's checks. */
const DRIVERS: Readonly<Record<string, readonly string[]>> = {
  'Java clients': ['java/ClientChecks.java'],
  kafkajs: ['kafkajs.ts', 'driver.ts'],
  platformatic: ['platformatic/driver.mjs'],
  'kafka-python': ['python/kafka_python_driver.py', 'python/common.py'],
  'confluent-kafka': ['python/confluent_driver.py', 'python/common.py'],
  aiokafka: ['python/aiokafka_driver.py', 'python/common.py'],
  'franz-go': ['go/checks.go', 'go/main.go'],
  kcat: ['kcat.ts', 'driver.ts'],
}

const read = (path: string) => readFileSync(`${ROOT}${path}`, 'utf8')
const cells = (line: string) =>
  line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim())

/** Returns each check that the page lists, with the clients that do not run it. */
function matrix(): (readonly [check: string, exempt: string])[] {
  const lines = read('docs/internals/client-tests.md').split('\n')
  const head = lines.findIndex((line) => line.startsWith('| Checks |'))
  assert.ok(head !== -1, 'docs/internals/client-tests.md has the matrix')
  const end = lines.findIndex((line, at) => at > head && !line.startsWith('|'))
  return lines
    .slice(head + 2, end)
    .map(cells)
    .flatMap(([checks, exempt]) =>
      [...checks!.matchAll(/`(.+?)`/g)].map(([, check]) => [check!, exempt!] as const),
    )
}

describe('the matrix of docs/internals/client-tests.md', () => {
  it('lists exactly the checks that each driver has', () => {
    const rows = matrix()
    assert.ok(rows.length >= 12)
    for (const [client, files] of Object.entries(DRIVERS)) {
      const source = files.map((file) => read(`tools/compat/${file}`)).join('\n')
      for (const [check, exempt] of rows) {
        const hasCheck = ["'", '"', '`'].some((quote) => source.includes(`${quote}${check}`))
        assert.equal(hasCheck, !exempt.split(', ').includes(client), `${client}: ${check}`)
      }
    }
  })
})
