/** Continues the stream application of every release, and compares its results with brute force. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { shortOrLong } from '../../../base/testing/test-run.ts'
import * as current from '../../../libraries/streams/app.ts'
import { STEPS } from '../../../libraries/streams/migrations/migrate.ts'
import { readStreamFixture, STREAM_FIXTURES, STREAM_RELEASES, Stage } from './fixture.ts'
import { appOf, expectedLines, expectedPeople } from './program.ts'

const NAMES = readdirSync(STREAM_FIXTURES).map((file) => file.replace('.json.br', ''))
const MINUTE_MS = 60_000
/** The numbers of the steps that have work to do. In the other fixtures, none has. */
const STEPS_OF: Readonly<Record<string, readonly number[]>> = {
  '9d283f4': [1],
  '0.1.0': [1, 3],
  '0.2.0': [1, 3],
  '0.1.0+0.2.0': [1, 2, 3],
  '0.2.0+0.7.0': [1],
}
/** The short form has the fixtures that need a migration, and that of the last release. */
const TESTED = shortOrLong([...Object.keys(STEPS_OF), STREAM_RELEASES.at(-1)!.name], NAMES)

async function takeOver(name: string, hasFiles: boolean): Promise<current.LogFields[]> {
  const { isBasic, stoppedMs, cluster, state } = readStreamFixture(name)
  const stage = await Stage.start(stoppedMs + MINUTE_MS, { cluster, state: hasFiles ? state : {} })
  const events: current.LogFields[] = []
  try {
    await stage.send(3)
    await using running = await appOf(current, { isBasic }).start({
      brokers: stage.cluster.brokers,
      state: stage.state,
      handleSignals: false,
      log: (_, fields) => void events.push(fields),
    })
    await stage.expectLines(expectedLines({ isBasic }))
    for (const [key, row] of expectedPeople()) {
      assert.deepEqual(await running.stores.people.get(key), row)
    }
    return events
  } finally {
    await stage.remove()
  }
}

describe('chaos-tests/upgrade/streams', function () {
  this.timeout('3m')

  it('has a fixture of every release that has streams', () => {
    for (const { name } of STREAM_RELEASES) assert.ok(NAMES.includes(name), name)
  })

  it('has a fixture for every step of the migration', () => {
    const steps = Object.values(STEPS_OF).flat()
    for (const at of STEPS.keys()) assert.ok(steps.includes(at + 1), `step ${at + 1}`)
  })

  for (const [at, name] of TESTED.entries()) {
    for (const hasFiles of shortOrLong([at % 2 === 1], [true, false])) {
      it(`takes over from ${name}, ${hasFiles ? 'with' : 'without'} its local state`, async () => {
        const events = await takeOver(name, hasFiles)
        const valuesOf = (event: string, field: string) => {
          return [...new Set(events.filter((one) => one.event === event).map((one) => one[field]))]
        }
        assert.deepEqual(valuesOf('streams.migrated', 'step').sort(), STEPS_OF[name] ?? [])
        // The first two releases restored these tables from their topics.
        const rebuilt: unknown[] = ['9d283f4', '0.1.0'].includes(name) ? ['people', 'stock'] : []
        const discarded = valuesOf('streams.state_discarded', 'store')
        assert.deepEqual(
          discarded.filter((store) => !rebuilt.includes(store)),
          [],
        )
      })
    }
  }
})
