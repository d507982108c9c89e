/**
 * Rewrites kafka/testdata from a release of Apache Kafka on Maven Central, and prints what has
 * changed. It needs a JDK and Maven. Usage: node tools/protocol/generate.ts 4.4.0
 */
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { messageOf } from '../../base/errors.ts'
import { run } from '../rig/toolchains.ts'
import { changesBetween, factsIn } from './changes.ts'

const REPOSITORY = join(import.meta.dirname, '../../')
const SOURCES = join(REPOSITORY, 'tools/protocol')
const TESTDATA = join(REPOSITORY, 'kafka/testdata')

/** Writes the test data of a release to `output`, with samples of the APIs that have a schema. */
async function generate(release: string, cwd: string, output: string): Promise<void> {
  const must = async (command: string, ...all: string[]) => {
    const { code, stdout, stderr } = await run(command, all, { cwd })
    if (code === 127) throw new Error(`${command} is not installed`)
    if (code !== 0) throw new Error(`${command} failed:\n${stdout}${stderr}`)
  }
  // Maven writes next to the POM, so give it a copy.
  cpSync(join(SOURCES, 'pom.xml'), join(cwd, 'pom.xml'))
  const options = [`-Dkafka.version=${release}`, '-DoutputDirectory=libs']
  await must('mvn', '-q', '-B', 'dependency:copy-dependencies', ...options)
  const sources = readdirSync(join(SOURCES, 'java')).map((name) => join(SOURCES, 'java', name))
  await must('javac', '-nowarn', '-encoding', 'UTF-8', '-cp', 'libs/*', '-d', 'libs', ...sources)
  const schemas = readdirSync(join(REPOSITORY, 'base/wire/messages'))
  const keys = schemas.flatMap((name) => /^\d+/.exec(name) ?? [])
  await must('java', '-cp', ['libs', 'libs/*'].join(delimiter), 'Main', output, ...keys)
  writeFileSync(join(output, 'release.txt'), `${release}\n`)
}

const [release = ''] = process.argv.slice(2)
if (!/^\d+\.\d+\.\d+$/.test(release)) {
  process.stderr.write('Usage: generate.ts RELEASE, for a Kafka release such as 4.4.0\n')
  process.exit(2)
}
const scratch = mkdtempSync(join(tmpdir(), 'odradek-protocol-'))
try {
  const output = join(scratch, 'testdata')
  await generate(release, scratch, output)
  const changes = changesBetween(factsIn(TESTDATA), factsIn(output))
  rmSync(TESTDATA, { recursive: true })
  cpSync(output, TESTDATA, { recursive: true })
  process.stdout.write(`${changes.join('\n') || 'The protocol and the settings are unchanged.'}\n`)
} catch (error) {
  process.stderr.write(
    `Failed to generate the test data of Kafka ${release}: ${messageOf(error)}\n`,
  )
  process.exitCode = 1
} finally {
  rmSync(scratch, { recursive: true })
}
