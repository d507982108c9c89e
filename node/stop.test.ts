import assert from 'node:assert/strict'
import { SimWorld } from '../base/sim/world.ts'
import { SEED } from '../base/testing/test-run.ts'
import { simNodeSettings } from '../kafka/config/testing/node-settings.ts'
import { Node } from './node.ts'

const IDS = [1, 2]
const VOTERS = '1@node-1:9093'

/** Stops a broker, and returns whether it requested a controlled shutdown first. */
async function asksBeforeItStops(flags: Record<string, string>): Promise<boolean> {
  const world = new SimWorld(SEED)
  const starts = IDS.map((id) =>
    Node.start(world.host(`node-${id}`).boot(), settingsOf(id, flags), (error) => {
      throw error
    }),
  )
  const [controller, broker] = await world.complete(Promise.all(starts), 60_000)
  let hasAsked = false
  controller!.quorum.onApplied((image) => {
    if (image.brokers.get(2)?.isInControlledShutdown === true) hasAsked = true
  })
  await world.complete(Promise.all([broker!.stop(), broker!.stop()]), 60_000)
  void broker!.stop()
  assert.equal(broker!.state, 'stopped')
  await world.runFor(1000)
  for (const id of IDS) world.host(`node-${id}`).kill()
  return hasAsked
}

describe('node/stop', () => {
  it('is a controlled shutdown', async () => {
    assert.equal(await asksBeforeItStops({}), true)
  })

  it('is not a controlled shutdown if controlled.shutdown.enable=false', async () => {
    assert.equal(await asksBeforeItStops({ 'controlled.shutdown.enable': 'false' }), false)
  })
})

function settingsOf(id: number, flags: Record<string, string>) {
  const roles = id === 1 ? 'broker,controller' : 'broker'
  return simNodeSettings(
    { id },
    { 'process.roles': roles, 'controller.quorum.voters': VOTERS, ...flags },
  )
}
