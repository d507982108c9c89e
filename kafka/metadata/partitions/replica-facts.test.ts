import assert from 'node:assert/strict'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { PartitionImage } from '../image/image.ts'
import { idOf, imageOf, partitionRecord, topicRecord } from '../testing/records.ts'
import { isLogGone, type LogFacts, stateOfLog } from './replica-facts.ts'

const [HERE, ELSEWHERE, GONE] = [idOf(101), idOf(102), idOf(103)] as const
const facts = { nodeId: 1, directoryIds: new Set([HERE, ELSEWHERE]), suspectIds: new Set<string>() }
const WELL: LogFacts = {
  directoryId: HERE,
  isOld: false,
  wasAbsent: false,
  isShort: false,
  isCut: false,
}

function partitionIn(directory: string, isr = [1, 2]): PartitionImage {
  const directories = [directory, idOf(9)]
  const record = partitionRecord(idOf(7), 0, { replicas: [1, 2], isr, leader: 2, directories })
  return imageOf([topicRecord('t', idOf(7)), record]).topics.get('t')!.partitions[0]!
}

describe('kafka/metadata/partitions/replica-facts', () => {
  it('classifies the logs that the metadata relies on', () => {
    const state = (log: Partial<LogFacts>, partition = partitionIn(HERE)) =>
      stateOfLog(partition, facts, { ...WELL, ...log })
    assert.equal(state({}), 'whole')
    assert.equal(state({ isCut: true }), 'cut')
    assert.equal(state({ isShort: true, isCut: true }), 'short')
    assert.equal(state({ isOld: true }), 'short')
    assert.equal(state({ isOld: true, wasAbsent: true }), 'whole', 'it was waited for')
    assert.equal(state({ isOld: true, wasAbsent: true }, partitionIn(ELSEWHERE)), 'short')
    assert.equal(state({}, partitionIn(GONE)), 'short', 'the metadata count on another copy')
    assert.equal(state({ isShort: true, isOld: true }, partitionIn(HERE, [2])), 'whole')
  })

  it('reports a log as missing only if it existed', () => {
    const suspectIds = new Set([GONE])
    assert.equal(isLogGone(partitionIn(HERE), facts, false), false)
    assert.equal(isLogGone(partitionIn(HERE), facts, true), true)
    assert.equal(isLogGone(partitionIn(GONE), facts, false), true)
    assert.equal(isLogGone(partitionIn(ZERO_UUID), facts, false), false)
    assert.equal(isLogGone(partitionIn(ZERO_UUID), { ...facts, suspectIds }, false), true)
    assert.equal(isLogGone(partitionIn(HERE), { ...facts, suspectIds }, false), true)
    assert.equal(isLogGone(partitionIn(GONE, [2]), { ...facts, suspectIds }, true), false)
  })
})
