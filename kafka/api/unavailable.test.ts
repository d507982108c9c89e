/**
 * Tests the errors that clients get while the controller is unavailable, in every API and version
 * that uses it.
 */
import assert from 'node:assert/strict'
import { ALLOW_ALL } from '../client-permissions.ts'
import { Unavailable } from '../unavailable.ts'
import { metadata } from './03-metadata.ts'
import type { Api } from './define.ts'
import { definitions, internalApis } from './definitions.ts'
import { ask, CLUSTER, fakeBroker, fakeTopics, partition } from './testing/fake-broker.ts'
import { errorCodesOf, requestsOf } from './testing/golden-requests.ts'

/** The APIs that have their own error code for this case. */
const OWN_CODES: Record<string, number> = {
  FindCoordinator: 15,
  InitProducerId: 14,
  AddOffsetsToTxn: 15,
}

describe('while the controller is unavailable', () => {
  const decided = [
    10, 19, 20, 22, 25, 30, 31, 33, 37, 38, 39, 40, 43, 44, 45, 46, 49, 51, 55, 57, 64, 80, 81,
  ]
  const refusing = definitions.filter(({ key }) => decided.includes(key))

  it('every controller API can build an error response', () => {
    assert.ok(refusing.every((api) => api.errorResponse !== undefined))
    assert.ok(internalApis.every((api) => api.errorResponse === undefined))
  })

  for (const api of refusing) {
    it(`${api.name} returns the error for each part of the request`, () => {
      const failure = { errorCode: api.unavailableCode ?? 7, message: 'no controller answers' }
      const expected = OWN_CODES[api.name] ?? 7
      for (let version = api.versions[0]; version <= api.versions[1]; version++) {
        const requests = requestsOf(api, version)
        assert.ok(requests.length > 0)
        let told = 0
        for (const request of requests) {
          const codec = api.responseCodec(version)
          const context = { apiVersion: version, permissions: ALLOW_ALL }
          const response = codec.decode(
            codec.encode(api.errorResponse!(context, request as never, failure)),
          )
          const codes = errorCodesOf(response).filter(
            // In versions that lack the field, it has its default value.
            (code) => code !== 0 || !hasOldShape(api, version),
          )
          assert.ok(
            codes.every((code) => code === expected),
            `v${version} ${codes}`,
          )
          told += codes.length
        }
        assert.ok(told > 0, `v${version}`)
      }
    })
  }

  it('Metadata still returns existing topics', async () => {
    const topic = { name: 't', id: 'BHJLm_MOSfSN-ix-hyUAjw', isInternal: false }
    const broker = fakeBroker({
      cluster: CLUSTER,
      topics: {
        ...fakeTopics([{ ...topic, partitions: [partition(0)] }]),
        async autoCreate() {
          throw new Unavailable(7, 'no controller answers')
        },
      },
    })
    const response = await ask(metadata, 12, broker, { topics: [{ name: 't' }, { name: 'new' }] })
    assert.deepEqual(
      response.topics.map(({ errorCode }) => errorCode),
      [0, 3],
    )
  })
})

/**
 * A decoded response has all fields of the latest version, including error codes that this version
 * does not send.
 */
function hasOldShape({ name }: Api, version: number): boolean {
  if (name === 'FindCoordinator') return version >= 4
  return name === 'ElectLeaders' && version === 0
}
