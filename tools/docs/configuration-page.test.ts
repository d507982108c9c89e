import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import { BROKER_SETTINGS } from '../../kafka/config/broker-settings.ts'
import { GROUP_SETTINGS } from '../../kafka/config/group-settings.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { complaintOf } from '../../kafka/config/settings.ts'
import { TOPIC_SETTINGS } from '../../kafka/config/topic-settings.ts'
import { configurationPage, REJECTED } from './configuration-page.ts'

describe('tools/docs/configuration-page', () => {
  it('names every setting of a node', () => {
    const page = configurationPage()
    for (const { name } of BROKER_SETTINGS) assert.ok(page.includes(`\`${name}\``), name)
  })

  it("refers to a table that has every default which differs from Kafka's", () => {
    const page = readFileSync('docs/start/from-kafka.md', 'utf8')
    const rows = page.split('\n').filter((line) => line.startsWith('| '))
    const topicRows = new Set(
      TOPIC_SETTINGS.flatMap(({ synonyms }) => synonyms.map(({ name }) => name)),
    )
    const own = BROKER_SETTINGS.filter(({ name }) => !topicRows.has(name))
    for (const { name, kafkaDefault } of [...own, ...TOPIC_SETTINGS, ...GROUP_SETTINGS]) {
      if (kafkaDefault === undefined) continue
      const isListed = rows.some((row) => row.split('|')[1]!.includes(`\`${name}\``))
      assert.ok(isListed, `from-kafka.md has a row for ${name}`)
    }
  })

  it('lists as rejected exactly the unimplemented settings that stop a node from starting', () => {
    const samples = ['other:9093', 'SSL', 'true', 'false', '1', '1000', '10000000']
    const isRejected = (name: string, value: string) => {
      try {
        loadSettings({ flags: { 'node.id': '1', [name]: value } })
        return false
      } catch (error) {
        assert.ok(error instanceof UserError)
        return true
      }
    }
    const rejected = BROKER_SETTINGS.filter(({ noEffect }) => noEffect !== undefined).filter(
      (setting) =>
        samples.some(
          (value) => complaintOf(setting, value) === undefined && isRejected(setting.name, value),
        ),
    )
    assert.deepEqual(
      rejected.map(({ name }) => name),
      Object.keys(REJECTED),
    )
  })
})
