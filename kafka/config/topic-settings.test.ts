import assert from 'node:assert/strict'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

describe('kafka/config/topic-settings', () => {
  it('has one setting for each field of a log, apart from the two of cleanup.policy', () => {
    const fields = TOPIC_SETTINGS.flatMap(({ logField }) => logField ?? [])
    assert.deepEqual(
      [...fields, 'isCompacted', 'isDeleted'].sort(),
      Object.keys(DEFAULT_LOG_CONFIG).sort(),
    )
  })
})
