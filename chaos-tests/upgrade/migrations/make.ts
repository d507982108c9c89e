/** Writes the fixture of one step of the node's migration, with the release that its case names. */
import { writeFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { prepareServer } from '../../../tools/rig/processes.ts'
import { RELEASES } from '../../../tools/rig/releases.ts'
import { prepareRelease } from '../../../tools/rig/toolchains.ts'
import { readFiles } from '../fixture.ts'
import { fixtureOf, MIGRATION_CASES } from './cases.ts'

const migration = MIGRATION_CASES.find(({ step }) => String(step) === process.argv[2])
if (migration === undefined) {
  process.stderr.write('usage: node chaos-tests/upgrade/migrations/make.ts STEP\n')
  process.exit(2)
}
const program = await prepareRelease(
  RELEASES.find(({ name }) => name === migration.release)!.commit,
)
const server = await prepareServer({ peer: 'odradek', program })
try {
  await server.start()
  await migration.fill(server, program)
  await server.stop()
  const files = JSON.stringify(readFiles(server.dataDirectory))
  writeFileSync(fixtureOf(migration.step), gzipSync(files, { level: 9 }))
} finally {
  await server.remove()
}
