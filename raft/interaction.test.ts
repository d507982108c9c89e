/**
 * Runs the scenarios in `testdata`. With RAFT_REWRITE=1, the expected output is replaced by the
 * actual output. Review the diff before committing it.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseStory, Story, writeStory } from './testing/story.ts'

const TESTDATA = join(import.meta.dirname, 'testdata')
const isRewriting = process.env['RAFT_REWRITE'] === '1'

describe('raft: scenarios from testdata', () => {
  const names = readdirSync(TESTDATA).filter((name) => name.endsWith('.txt'))
  assert.ok(names.length > 0)
  for (const name of names) {
    it(name.replace('.txt', '').replaceAll('-', ' '), () => {
      const path = join(TESTDATA, name)
      const scenes = parseStory(readFileSync(path, 'utf8'))
      assert.ok(scenes.length > 0, 'a story has scenes')
      const story = new Story()
      const played = scenes.map((scene) => ({ head: scene.head, expected: story.play(scene) }))
      if (isRewriting) writeFileSync(path, writeStory(played))
      else assert.equal(writeStory(played), writeStory(scenes))
    })
  }
})
