import assert from 'node:assert/strict'
import { INVALID_PARTITIONS, TOPIC_ALREADY_EXISTS } from '../../base/wire/errors.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { createPartitions } from '../../kafka/api/37-create-partitions.ts'
import type { Api } from '../../kafka/api/define.ts'
import { EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import { amended } from './repeats.ts'

const COUNT = 1000

describe('node/peers/repeats', () => {
  const cases = [
    [createTopics as unknown as Api, 'topics', TOPIC_ALREADY_EXISTS],
    [createPartitions as unknown as Api, 'results', INVALID_PARTITIONS],
  ] as const

  for (const [api, field, errorCode] of cases) {
    it(`does not block the event loop on a retried ${api.name} of many topics`, () => {
      let looks = 0
      const names = Array.from({ length: COUNT }, (_, at) => `t${at}`)
      const topics = names.map((name) => ({
        get name() {
          looks++
          return name
        },
        count: 2,
      }))
      const response = { [field]: names.map((name) => ({ name, errorCode })) }
      const images = { before: EMPTY_IMAGE, after: EMPTY_IMAGE }
      assert.deepEqual(amended(api, images, { topics } as never, response as never), response)
      assert.ok(looks <= 2 * COUNT, `${looks} looks at a name`)
    })
  }
})
