import assert from 'node:assert/strict'
import { COORDINATOR_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { findCoordinator } from '../../base/wire/messages/10-find-coordinator.ts'
import { lookUpCoordinator } from './coordinator.ts'
import { ScriptedBroker } from './testing/scripted-broker.ts'

describe('libraries/client/coordinator', () => {
  const lookUp = (...keys: number[]) => {
    const broker = new ScriptedBroker()
    broker.disconnectsAt = keys
    return broker.sim.complete(lookUpCoordinator(broker.cluster, 'g'), 60_000)
  }

  it('reports no coordinator if the broker withholds only that response', async () => {
    assert.equal((await lookUp(findCoordinator.key)).errorCode, COORDINATOR_NOT_AVAILABLE)
  })

  it('reports the closed connection if the broker serves nothing, as without SASL', async () => {
    await assert.rejects(lookUp(findCoordinator.key, metadata.key), { code: 'closed' })
  })
})
