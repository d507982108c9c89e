import assert from 'node:assert/strict'
import { StorageError } from '../../base/errors.ts'
import { unregisterBroker } from '../../kafka/api/64-unregister-broker.ts'
import { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import { ForwardError } from '../../kafka/forward.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import { NodeController } from './controller.ts'

const SETTLED = { settled: async () => {} }
const request = { brokerId: 3 }
const ask = (response: Promise<{ errorCode: number; errorMessage: null }>) => {
  const controller = new FakeController().on(unregisterBroker, () => response)
  return new NodeController(controller, SETTLED).ask(unregisterBroker, request)
}

describe('node/adapters/controller', () => {
  const codeOf = async (error: Error) => {
    const caught = await ask(Promise.reject(error)).catch((one: unknown) => one)
    if (!(caught instanceof Unavailable)) return undefined
    assert.equal(caught.message, error.message)
    assert.equal(caught.cause, error)
    return caught.errorCode
  }

  it('maps failures to retriable and non-retriable error codes', async () => {
    assert.equal(await codeOf(new NotLeaderError('no node leads')), 7)
    assert.equal(await codeOf(new StorageError('ENOSPC', '/log', 'write')), 56)
    assert.equal(await codeOf(new ForwardFailure('another cluster')), -1)
    assert.equal(await codeOf(new ForwardError('too-large', 'over the limit')), 42)
  })

  it('passes responses and unexpected errors through', async () => {
    const response = { errorCode: 3, errorMessage: null }
    assert.equal(await ask(Promise.resolve(response)), response)
    assert.equal(await codeOf(new TypeError('a fault')), undefined)
    assert.equal(await codeOf(new ForwardError('malformed', 'a fault')), undefined)
  })
})
