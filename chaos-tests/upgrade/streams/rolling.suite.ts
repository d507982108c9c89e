/** Runs the current stream library and the previous release in one group, and rolls back. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import * as current from '../../../libraries/streams/app.ts'
import { PREVIOUS_RELEASE } from '../../../tools/rig/releases.ts'
import { orSkip, prepareRelease } from '../../../tools/rig/toolchains.ts'
import { readStreamFixture, Stage } from './fixture.ts'
import { appOf, expectedLines, expectedPeople, type Library } from './program.ts'

const MINUTE_MS = 60_000
const VARIANT = { isBasic: false }

/** Each word starts or stops the current or the previous library, or sends the last input. */
const PLANS = {
  'a rolling upgrade': '+previous +current send -previous',
  'a mixed group that the previous release leads': '+previous +current send',
  'a mixed group that the current code leads': '+current +previous send',
  'a rolling rollback': '+current +previous send -current',
  'a rollback': '+current -current +previous send',
}

describe('chaos-tests/upgrade/streams: the previous release', function () {
  this.timeout('10m')
  let previous: Library

  before(async function () {
    const program = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
    previous = await import(join(program, '../../libraries/streams.js'))
  })

  for (const [title, plan] of Object.entries(PLANS)) {
    const name = plan.startsWith('+previous') ? '0.2.0+0.7.0' : '0.1.0+0.2.0'
    it(`gives the results of brute force in ${title}, from ${name}`, async () => {
      const fixture = readStreamFixture(name)
      const stage = await Stage.start(fixture.stoppedMs + MINUTE_MS, fixture)
      const start = (library: Library) =>
        appOf(library, VARIANT).start({
          brokers: stage.cluster.brokers,
          state: stage.state,
          handleSignals: false,
          log: () => {},
        })
      const running = new Map<string, Awaited<ReturnType<typeof start>>>()
      try {
        for (const word of plan.split(' ')) {
          const who = word.slice(1)
          if (word === 'send') await stage.send(3)
          else if (word[0] === '+')
            running.set(who, await start(who === 'current' ? current : previous))
          else {
            await running.get(who)!.close()
            running.delete(who)
          }
        }
        await stage.expectLines(expectedLines(VARIANT))
        for (const { allStores } of running.values()) {
          for (const [key, row] of expectedPeople()) {
            assert.deepEqual(await allStores.people.get(key), row)
          }
        }
      } finally {
        for (const one of running.values()) await one.close()
        await stage.remove()
      }
    })
  }
})
