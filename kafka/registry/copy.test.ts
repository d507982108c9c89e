import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { type CopyDeps, RegistryCopy } from './copy.ts'
import { type RegistryRecord, registryRecords } from './records.ts'
import { RegistryState } from './state.ts'

const IDS = [1, 2, 3]
const SUBJECTS = ['a', 'b']
const id = fc.constantFrom(...IDS)
const subject = fc.constantFrom(...SUBJECTS)

const record = fc.oneof(
  fc.tuple(id, id, subject, fc.boolean()).map(([id, n, subject, isRetired]): RegistryRecord => {
    const hash = `hash ${n}`
    const references = n === 1 ? [] : [{ name: 'r', subject, version: n }]
    const schema = { hash, normalHash: hash, guid: `guid ${n}`, text: `text ${n}`, references }
    const value = isRetired ? { hash } : { ...schema, format: 'AVRO' as const, metadata: undefined }
    return { key: ['schema', id], value }
  }),
  fc.tuple(subject, id, fc.option(id)).map(([subject, version, id]): RegistryRecord => {
    const value = id === null ? null : { id, isDeleted: false, timeMs: 0 }
    return { key: ['version', subject, version], value }
  }),
  subject.map((one): RegistryRecord => ({ key: ['mode', one], value: 'IMPORT' })),
  subject.map((one): RegistryRecord => ({ key: ['config', one], value: { normalize: true } })),
)
const records = fc.array(record, { maxLength: 20, size: 'max' })

function replayed(all: readonly RegistryRecord[], state = new RegistryState()): RegistryState {
  for (const one of all) state.replay(one)
  return state
}

const contentsOf = (state: RegistryState) => ({
  ...state,
  schemas: IDS.map((id) => [state.schema(id), state.hashOf(id), state.usersOf(id)]),
  ids: IDS.flatMap((n) => [state.idsWithHash(`hash ${n}`), state.idsWithGuid(`guid ${n}`)]).map(
    (ids) => ids.toSorted(),
  ),
  versions: SUBJECTS.flatMap((one) => state.versions(one)).map((v) => [v, state.referrersOf(v)]),
})

/** A copy that follows a log of one record for each offset. */
function copyOf(log: readonly RegistryRecord[], gapAt = -1) {
  const ask: CopyDeps['ask'] = async (request) => {
    assert.ok(request.type === 'read')
    const offset = request.from.source === 'now' ? request.from.offset : 0
    const rest = log.slice(offset, offset + 3)
    const encoded = rest.map((one) =>
      encodeBatch([{ timestampMs: 0, ...registryRecords.encode(one) }]),
    )
    const next = { source: 'now', offset: offset + rest.length }
    const hasGaps = offset === gapAt
    return {
      type: 'records',
      batches: Buffer.concat(encoded),
      next,
      endOffset: log.length,
      hasGaps,
    }
  }
  return new RegistryCopy({ ask, isAbsent: async () => false })
}

describe('kafka/registry/copy', () => {
  it("starts from the writer's state, and then changes independently of it", async () => {
    const check = fc.property(records, records, records, async (loaded, later, lost) => {
      const writer = replayed(loaded)
      const [copy, offered] = [copyOf([...loaded, ...later]), writer.toCopy()]
      copy.offer(offered, { source: 'now', offset: loaded.length })
      writer.activate()
      replayed(lost, writer)
      // The indexes that this builds must then be kept up to date.
      contentsOf(offered)
      assert.ok(await copy.catchUp())
      assert.equal(copy.state, offered)
      assert.deepEqual(contentsOf(copy.state), contentsOf(replayed([...loaded, ...later])))
    })
    await fc.assert(check)
  })

  it('reads the log if the offered state is of another leader or precedes a gap', async () => {
    const check = fc.property(records, records, fc.boolean(), async (log, other, hasGap) => {
      const copy = copyOf(log, hasGap ? 1 : -1)
      copy.offer(replayed(other), { source: hasGap ? 'now' : 'before', offset: 1 })
      assert.ok(await copy.catchUp())
      assert.deepEqual(contentsOf(copy.state), contentsOf(replayed(log)))
    })
    await fc.assert(check)
  })
})
