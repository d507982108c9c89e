/**
 * Starts the current code on the data of every earlier release and replays the recorded requests.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { variants } from '../../base/testing/test-run.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { RELEASES } from '../../tools/rig/releases.ts'
import { contentsOf, expectFirstUser, runJobs } from './contents.ts'
import { keyOf, meaningOf, requestOf, sendAgain } from './exchange.ts'
import { FIXTURES, type Fixture, readFixture, writeFiles } from './fixture.ts'
import { expectLevelFive } from './level-five.ts'
import { expectLevelSeven } from './level-seven.ts'
import { expectLevelSix } from './level-six.ts'
import { clientOf, prepareNode } from './node.ts'
import { expectRestore, expectServices } from './services.ts'

const PRODUCE = 0
const FETCH = 1
/** APIs whose responses must not change: Produce, Fetch, ListOffsets, Metadata and OffsetFetch. */
const STABLE_APIS: ReadonlySet<number> = new Set([0, 1, 2, 3, 9])
const EXCHANGES_MIN = 30

interface Frames {
  readonly request: Buffer
  readonly response: Buffer
}

function replayableFrames(fixture: Fixture): Frames[] {
  return fixture.exchanges
    .map(({ request, response }) => ({
      request: Buffer.from(request, 'base64'),
      response: Buffer.from(response, 'base64'),
    }))
    .filter(({ request }) => STABLE_APIS.has(keyOf(request)) && !isWithinSession(request))
}

/** Returns whether the request is part of a fetch session, which does not survive a restart. */
function isWithinSession(request: Buffer): boolean {
  return keyOf(request) === FETCH && (requestOf(request) as { sessionId?: number }).sessionId !== 0
}

async function assertSameResponses(port: number, frames: readonly Frames[]): Promise<void> {
  for (const { request, response } of frames) {
    const actual = await sendAgain(port, request)
    assert.equal(meaningOf(request, actual), meaningOf(request, response))
  }
}

describe('chaos-tests/upgrade', () => {
  it('has a fixture of every release', () => {
    for (const { name } of RELEASES) assert.ok(readdirSync(FIXTURES).includes(`${name}.json.gz`))
  })

  for (const file of readdirSync(FIXTURES)) {
    for (const how of variants(['clean', 'killed'])) {
      it(`takes over from ${file.replace('.json.gz', '')}, ${how}`, async () => {
        const fixture = readFixture(join(FIXTURES, file))
        const frames = replayableFrames(fixture)
        assert.ok(frames.length >= EXCHANGES_MIN, `${frames.length} exchanges`)
        const node = await prepareNode(fixture.format)
        const { server } = node
        writeFiles(fixture[how], server.dataDirectory)
        writeFiles(fixture.store ?? {}, node.store)
        const port = server.ports.kafka
        const client = clientOf(port)
        try {
          await server.start()
          // These batches are duplicates, so the node must return their original offsets.
          await assertSameResponses(
            port,
            frames.filter(({ request }) => keyOf(request) === PRODUCE),
          )
          await assertSameResponses(
            port,
            frames.filter(({ request }) => keyOf(request) !== PRODUCE),
          )
          const [more] = await new Producer(client).send('orders', [
            { value: Buffer.from('more'), partition: 0 },
          ])
          assert.equal(more?.offset, 40)
          const brokers = server.bootstrap
          assert.deepEqual(await contentsOf(brokers, fixture.format), fixture.contents)
          await expectFirstUser(brokers, fixture.format)
          if (fixture.format >= 3)
            assert.deepEqual(await runJobs(brokers, ['new']), ['waiting', 'new'])
          if (fixture.format >= 5) await expectLevelFive(node)
          if (fixture.format >= 6) await expectLevelSix(node)
          if (fixture.format >= 7) await expectLevelSeven(node)
          if (fixture.format >= 4) {
            await expectServices(node)
            await expectRestore(node)
          }
        } finally {
          await client.close()
          await server.remove()
        }
      })
    }
  }
})
