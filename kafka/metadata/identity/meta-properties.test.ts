import assert from 'node:assert/strict'
import { UserError } from '../../../base/errors.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import {
  adoptClusterId,
  claimDirectories,
  lockMetadataDirectory,
  newUuid,
  readMetaProperties,
} from './meta-properties.ts'

const fixture = (seed = 1) => {
  const random = new SimRandom(seed)
  return { random, disk: new SimDisk({ random }) }
}

type Overrides = ReturnType<typeof fixture>

const claim = ({ disk, random }: Overrides, nodeId: number, ...directories: string[]) =>
  claimDirectories({ disk, random, nodeId, directories })

/** Simulates a node's first start in a cluster. */
const join = async (deps: Overrides, nodeId: number, ...directories: string[]) =>
  adoptClusterId(deps.disk, await claim(deps, nodeId, ...directories), newUuid(deps.random))

const refusal = (message: RegExp) => (error: unknown) => {
  assert.ok(error instanceof UserError, String(error))
  assert.match(error.message, message)
  return true
}

describe('kafka/metadata/identity/meta-properties', () => {
  it('generates UUIDs in the format of Kafka', () => {
    const random = new SimRandom(SEED)
    for (let i = 0; i < 1000; i++) assert.match(newUuid(random), /^[A-Za-z0-9_][A-Za-z0-9_-]{21}$/)
  })

  it('formats a new directory and reads its identity back', async () => {
    const deps = fixture()
    const alone = await claim(deps, 1, '/a', '/b')
    assert.equal(alone.clusterId, undefined)
    assert.equal(readMetaProperties(deps.disk, '/b')!.clusterId, undefined)
    const first = await adoptClusterId(deps.disk, alone, newUuid(deps.random))
    assert.deepEqual(first.directoryIds, alone.directoryIds)
    assert.equal(first.clusterId.length, 22)
    assert.notEqual(first.directoryIds.get('/a'), first.directoryIds.get('/b'))
    assert.deepEqual(await claim(deps, 1, '/a', '/b'), first)
    assert.deepEqual(readMetaProperties(deps.disk, '/a'), {
      clusterId: first.clusterId,
      nodeId: 1,
      directoryId: first.directoryIds.get('/a'),
    })
    const text = deps.disk.readFile('/a/meta.properties').toString()
    assert.match(text, /^version=1$/m)
    assert.match(text, /^node\.id=1$/m)
  })

  it('adds a directory to the cluster of the others', async () => {
    const deps = fixture()
    const first = await join(deps, 1, '/a')
    const second = await claim(deps, 1, '/new', '/a')
    assert.equal(second.clusterId, first.clusterId)
    assert.equal(second.directoryIds.get('/a'), first.directoryIds.get('/a'))
  })

  it('claims a separate metadata directory', async () => {
    const deps = fixture()
    const options = { ...deps, nodeId: 1, directories: ['/a', '/b'], metadataDirectory: '/m' }
    const first = await claimDirectories(options)
    assert.deepEqual([...first.directoryIds.keys()], ['/a', '/b', '/m'])
    assert.deepEqual(first.logDirectoryIds, [
      first.directoryIds.get('/a'),
      first.directoryIds.get('/b'),
    ])
    assert.deepEqual(await claimDirectories(options), first)
    const among = await claimDirectories({ ...options, metadataDirectory: '/b' })
    assert.deepEqual([...among.directoryIds.keys()], ['/a', '/b'])
    await assert.rejects(
      claimDirectories({ ...deps, nodeId: 2, directories: ['/c'], metadataDirectory: '/m' }),
      refusal(/\/m belongs to node 1/),
    )
  })

  it('locks a separate metadata directory', async () => {
    const { disk } = fixture()
    assert.equal(await lockMetadataDirectory(disk, '/a', ['/a', '/b']), undefined)
    const lock = await lockMetadataDirectory(disk, '/m', ['/a'])
    await assert.rejects(lockMetadataDirectory(disk, '/m', ['/a']), refusal(/\/m is in use/))
    lock!.release()
    const again = await lockMetadataDirectory(disk, '/m', ['/a'])
    again!.release()
  })

  it('survives a power loss after each start', async () => {
    const deps = fixture(9)
    const alone = await claim(deps, 1, '/a')
    deps.disk.powerLoss()
    assert.deepEqual(await claim(deps, 1, '/a'), alone)
    const first = await adoptClusterId(deps.disk, alone, newUuid(deps.random))
    deps.disk.powerLoss()
    assert.deepEqual(await claim(deps, 1, '/a'), first)
  })

  it('keeps a new metadata directory after a power loss', async () => {
    for (const seed of seeds(20)) {
      const deps = fixture(seed)
      const { disk } = deps
      await lockMetadataDirectory(disk, '/disks/metadata', ['/a'])
      const alone = await claim(deps, 1, '/disks/metadata')
      disk.powerLoss()
      assert.deepEqual(await claim(deps, 1, '/disks/metadata'), alone)
    }
  })

  it('rejects a directory of another node or cluster before changing anything', async () => {
    const deps = fixture()
    const { clusterId } = await join(deps, 1, '/a')
    await assert.rejects(claim(deps, 2, '/new', '/a'), refusal(/belongs to node 1, .* node 2/))
    assert.equal(readMetaProperties(deps.disk, '/new'), undefined)
    const other = fixture(2)
    const theirs = await join(other, 1, '/a')
    await assert.rejects(
      claimDirectories({ ...other, nodeId: 1, directories: ['/a'], clusterId }),
      refusal(/belongs to cluster/),
    )
    await assert.rejects(
      adoptClusterId(other.disk, theirs, clusterId),
      refusal(/belongs to cluster/),
    )
    assert.equal((await adoptClusterId(other.disk, theirs, theirs.clusterId)).nodeId, 1)
  })

  it('rejects the file or reads it unchanged after any corrupt byte', async () => {
    const deps = fixture()
    await join(deps, 1, '/a')
    const whole = readMetaProperties(deps.disk, '/a')
    const bytes = deps.disk.readFile('/a/meta.properties')
    for (let at = 0; at < bytes.length; at++) {
      const damaged = Buffer.from(bytes)
      damaged[at]! ^= 1 << (at % 8)
      await deps.disk.replaceFile('/a/meta.properties', damaged)
      try {
        assert.deepEqual(readMetaProperties(deps.disk, '/a'), whole, `byte ${at}`)
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
        assert.match((error as Error).message, /is corrupt|restore the file/, `byte ${at}`)
      }
    }
  })

  it('rejects the file or reads it unchanged after several corrupt bytes', async () => {
    const deps = fixture()
    await join(deps, 1, '/a')
    const whole = readMetaProperties(deps.disk, '/a')
    const bytes = deps.disk.readFile('/a/meta.properties')
    for (let round = 0; round < 3000; round++) {
      const damaged = Buffer.from(bytes)
      // Always corrupt the first line, which holds the checksum.
      damaged[deps.random.below(17)] = deps.random.below(256)
      for (let more = deps.random.below(4); more > 0; more--) {
        damaged[deps.random.below(damaged.length)] = deps.random.below(256)
      }
      await deps.disk.replaceFile('/a/meta.properties', damaged)
      try {
        assert.deepEqual(readMetaProperties(deps.disk, '/a'), whole, `round ${round}`)
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
        assert.ok(error instanceof UserError, `round ${round}: ${error}`)
      }
    }
  })

  it("reads Kafka's own file, and says what is wrong with a bad one", async () => {
    const { disk, random } = fixture()
    disk.makeDirectory('/k')
    const write = (text: string) => disk.replaceFile('/k/meta.properties', Buffer.from(text))
    const good =
      '#\n#Wed Nov 25 14:00:00 UTC 2026\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n' +
      'directory.id=aomOjkYeT2qNDiE53jFr2g\nnode.id=1\nversion=1\n'
    await write(good)
    const identity = await claimDirectories({ disk, random, nodeId: 1, directories: ['/k'] })
    assert.equal(identity.clusterId, 'MkU3OEVBNTcwNTJENDM2Qg')
    assert.equal(disk.readFile('/k/meta.properties').toString(), good, 'left as it was')
    const cases: [from: string, to: string, message: RegExp][] = [
      ['version=1', 'version=0', /version=1/],
      ['node.id=1\n', '', /has no node.id/],
      ['node.id=1', 'node.id=x', /invalid node.id/],
      ['directory.id=aomOjkYeT2qNDiE53jFr2g\n', '', /has no directory.id/],
      ['aomOjkYeT2qNDiE53jFr2g', 'short', /invalid directory.id/],
      ['53jFr2g', '53jFr2h', /invalid directory.id/],
      ['cluster.id=MkU3OEVBNTcwNTJENDM2Qg\n', '', /has no cluster.id/],
      ['MkU3OEVBNTcwNTJENDM2Qg', 'MkU3OEVBNTcwNTJENDM2Q', /invalid cluster.id/],
      ['MkU3OEVBNTcwNTJENDM2Qg', 'MkU3OEV!NTcwNTJENDM2Qg', /invalid cluster.id/],
      ['version=1', 'version=1\nrack=5', /unknown property \(rack\)/],
      ['#\n', '#0\n', /is corrupt/],
    ]
    for (const [from, to, message] of cases) {
      await write(good.replace(from, to))
      assert.throws(() => readMetaProperties(disk, '/k'), refusal(message))
    }
  })
})
