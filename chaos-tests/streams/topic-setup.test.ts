import assert from 'node:assert/strict'
import { FakeCluster } from '../../libraries/client/testing/brokers/fake-cluster.ts'
import { app, string, topic } from '../../libraries/streams/app.ts'
import { prepareTopics } from '../../libraries/streams/topics/topic-setup.ts'

const words = topic('words', { key: string, value: string })
const careful = app('careful', (t) => t.stream(words, { deadLetter: 'dead' }))

async function outcomeOn(fake: FakeCluster): Promise<string> {
  const client = fake.client({ timeoutMs: 4000 })
  const prepared = prepareTopics(client, careful).then(() => 'ready', String)
  return fake.world.complete(prepared, 10_000).finally(() => client.close())
}

describe('libraries/streams/topic-setup', () => {
  it('waits for a topic that a busy cluster takes seconds to create', async () => {
    const fake = await FakeCluster.start({ words: 1, dead: 1 })
    const dead = fake.topics.get('dead')!
    fake.topics.delete('dead')
    fake.after(2000, () => fake.topics.set('dead', dead))
    assert.equal(await outcomeOn(fake), 'ready')
  })

  it('reports a missing dead-letter topic', async () => {
    const outcome = await outcomeOn(await FakeCluster.start({ words: 1 }))
    assert.match(outcome, /topic dead, the dead-letter topic of careful, does not exist/)
  })
})
