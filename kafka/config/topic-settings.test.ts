import assert from 'node:assert/strict'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { levelOfTopicSetting, TOPIC_SETTINGS } from './topic-settings.ts'

describe('kafka/config/topic-settings', () => {
  it('has one setting for each field of a log, apart from the two of cleanup.policy', () => {
    const fields = TOPIC_SETTINGS.flatMap(({ logField }) => logField ?? [])
    assert.deepEqual(
      [...fields, 'isCompacted', 'isDeleted'].sort(),
      Object.keys(DEFAULT_LOG_CONFIG).sort(),
    )
  })

  it('needs a feature level only for values that an earlier release would mishandle', () => {
    const cases: [string, string | null, number][] = [
      ['remote.storage.enable', ' TRUE', 4],
      ['remote.storage.enable', 'false', 0],
      ['confluent.key.schema.validation', 'true', 4],
      ['confluent.value.subject.name.strategy', 'TopicNameStrategy', 5],
      ['confluent.value.subject.name.strategy', null, 0],
      ['retention.ms', '1', 0],
    ]
    for (const [name, value, level] of cases) {
      assert.equal(levelOfTopicSetting(name, value), level, `${name}=${value}`)
    }
  })
})
