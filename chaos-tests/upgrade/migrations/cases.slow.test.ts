import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { until } from '../../../base/testing/until.ts'
import { STEPS } from '../../../node/migrations/steps.ts'
import { MIGRATION_CASES, prepareMigrationNode } from './cases.ts'

describe('chaos-tests/upgrade/migrations', () => {
  it('has a fixture for each step', () => {
    assert.deepEqual(
      MIGRATION_CASES.map(({ step }) => step),
      STEPS.map(({ number }) => number),
    )
  })

  for (const migration of MIGRATION_CASES) {
    it(`runs step ${migration.step} once on the data of ${migration.release}`, async () => {
      const server = await prepareMigrationNode(migration)
      const steps = () =>
        readFileSync(server.logFile, 'utf8')
          .split('\n')
          .filter((line) => line.includes('controller.migrated'))
          .map((line) => Number(/step\W+(\d+)/.exec(line)?.[1]))
      try {
        for (let start = 0; start < 2; start++) {
          await server.start()
          await until('the data is migrated', () => migration.isMigrated(server.ports.kafka))
          await server.stop()
        }
        assert.equal(steps().filter((step) => step === migration.step).length, 1)
      } finally {
        await server.remove()
      }
    })
  }
})
