import assert from 'node:assert/strict'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

describe('kafka/config/topic-settings', () => {
  it('has one setting for each field of a log, apart from the derived ones', () => {
    const fields = TOPIC_SETTINGS.flatMap(({ logField }) => logField ?? [])
    assert.deepEqual(
      [...fields, 'isCompacted', 'isDeleted', 'markerRetentionMs'].sort(),
      Object.keys(DEFAULT_LOG_CONFIG).sort(),
    )
  })
})
