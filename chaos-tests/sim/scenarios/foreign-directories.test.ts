/** A node that is started on the directories of another product, or of another node. */
import assert from 'node:assert/strict'
import { parentOf } from '../../../base/directories.ts'
import type { Disk } from '../../../base/disk.ts'
import { UserError } from '../../../base/errors.ts'
import { rejectForeignDirectories } from '../../../kafka/metadata/identity/foreign-directories.ts'
import { withChecksum } from '../../../kafka/metadata/identity/meta-properties.ts'
import { Operated } from './operated-cluster.ts'

type Files = Readonly<Record<string, string>>

const IDS = ['cluster.id=MkU3OEVBNTcwNTJENDM2Qg', 'directory.id=AfMHtw0xguSabi9SFvYbRQ']
const HEADER = '#\n#Sat Dec 26 00:50:33 UTC 2026\n'
const SEGMENT = '00000000000000000000.log'
const KAFKA_TOPIC_ID = 'version: 0\ntopic_id: AfMHtw0xguSabi9SFvYbRQ'

// The file names are those that Apache Kafka 4.3.1 leaves behind.
const FORMATTED: Files = {
  'meta.properties': `${HEADER}node.id=1\n${IDS.join('\n')}\nversion=1\n`,
  'bootstrap.checkpoint': 'features',
}
const LOGS: Files = {
  '.lock': '',
  '.kafka_cleanshutdown': '{"version":0,"brokerEpoch":12}',
  'recovery-point-offset-checkpoint': '0\n1\norders 0 5\n',
  [`orders-0/${SEGMENT}`]: 'records',
}
const METADATA: Files = {
  [`__cluster_metadata-0/${SEGMENT}`]: 'records',
  '__cluster_metadata-0/quorum-state': '{"leaderId":1}',
}

const CASES: Readonly<Record<string, readonly [files: Files, owner: string]>> = {
  'a combined Kafka node': [{ ...FORMATTED, ...LOGS, ...METADATA }, 'Apache Kafka'],
  'a Kafka controller': [{ ...FORMATTED, ...METADATA }, 'Apache Kafka'],
  'the logs of a Kafka broker': [{ ...FORMATTED, ...LOGS }, 'Apache Kafka'],
  'a Kafka node that was only formatted': [FORMATTED, 'Apache Kafka'],
  'a Kafka broker without meta.properties': [LOGS, 'Apache Kafka'],
  'copied Kafka partitions': [{ [`orders-0/${SEGMENT}`]: 'records' }, 'Apache Kafka'],
  'a Kafka node on which an earlier release failed to start': [
    { ...FORMATTED, ...LOGS, ...METADATA, 'quorum-state': 'vote', '.reserve-0': '' },
    'Apache Kafka',
  ],
  'a Kafka broker with separate metadata, after the same failure': [
    { ...FORMATTED, ...LOGS, 'recovery-point-offset-checkpoint.sum': '', '.reserve-0': '' },
    'Apache Kafka',
  ],
  'a Kafka broker in ZooKeeper mode': [
    { ...LOGS, 'meta.properties': `${HEADER}broker.id=1\nversion=0\n${IDS[0]}\n` },
    'ZooKeeper mode',
  ],
  Redpanda: [{ 'redpanda/controller/0_0/0-1-v1.log': 'records' }, 'Redpanda'],
  'another Odradek node': [
    { ...LOGS, 'meta.properties': String(withChecksum([...IDS, 'node.id=7', 'version=1'])) },
    'node 7',
  ],
}

async function write(disk: Disk, directory: string, files: Files): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    disk.makeDirectory(parentOf(`${directory}/${name}`))
    await disk.replaceFile(`${directory}/${name}`, Buffer.from(text))
  }
}

function contentsOf(disk: Disk, directory: string): unknown[] {
  return disk.list(directory).map(({ name, isDirectory }) => {
    const path = `${directory}/${name}`
    return [name, isDirectory ? contentsOf(disk, path) : disk.readFile(path)]
  })
}

/** Runs a scenario on one stopped node that has `files` in /disks/other. */
function withFiles(files: Files, settings: Files, scenario: (all: Operated) => Promise<void>) {
  const options = { nodes: 1, voterIds: [1], startIds: [], settingsOf: () => settings }
  const prepared = async (all: Operated) => {
    await all.onDisk(1, (disk) => write(disk, '/disks/other', files))
    await scenario(all)
  }
  return Operated.play('foreign directories', prepared, options)
}

function assertRejected(files: Files, settings: Files, owner: string): Promise<void> {
  return withFiles(files, settings, async (all) => {
    const before = contentsOf(all.node(1).host.disk, '/disks')
    all.boot(1)
    await all.until('the start fails', () => all.cluster.crashes.length > 0)
    const message = String(all.cluster.crashes.splice(0)[0]!.error)
    assert.ok(message.includes('/disks/other') && message.includes(owner), message)
    assert.deepEqual(contentsOf(all.node(1).host.disk, '/disks'), before)
  })
}

describe('chaos-tests/sim: foreign directories', () => {
  for (const [name, [files, owner]] of Object.entries(CASES)) {
    it(`does not write to any directory if one belongs to ${name}`, async () => {
      await assertRejected(files, { 'log.dirs': '/disks/new,/disks/other' }, owner)
      const settings = { 'log.dirs': '/disks/new', 'metadata.log.dir': '/disks/other' }
      await assertRejected(files, settings, owner)
    })
  }

  it('does not create a directory inside a Kafka data directory', async () => {
    const settings = { 'log.dirs': '/disks/other/odradek/1' }
    await assertRejected({ ...FORMATTED, ...LOGS }, settings, 'Apache Kafka')
  })

  const KAFKA = { ...FORMATTED, ...LOGS, ...METADATA }
  const below = (name: string, files: Files): Files =>
    Object.fromEntries(Object.entries(files).map(([path, text]) => [`${name}/${path}`, text]))

  for (const inside of ['odradek', 'odradek/deeper', 'orders-0', '__cluster_metadata-0']) {
    it(`does not use the existing directory ${inside} inside a Kafka data directory`, async () => {
      const files = { ...KAFKA, 'odradek/deeper/README': '' }
      await assertRejected(files, { 'log.dirs': `/disks/other/${inside}` }, 'is inside')
    })
  }

  it('does not use a copy of a partition as a log directory', async () => {
    await assertRejected({ [SEGMENT]: 'records' }, { 'log.dirs': '/disks/other' }, SEGMENT)
  })

  for (const name of ['broker-1', 'state', 'reserve', `a-0.${'0a'.repeat(16)}-delete`]) {
    it(`does not use a new directory that has the subdirectory ${name}`, async () => {
      const files = { ...below(name, KAFKA), 'go.sum': '' }
      await assertRejected(files, { 'log.dirs': '/disks/other' }, name)
    })
  }

  it('ignores foreign data in a log directory that is named like a partition', async () => {
    await withFiles({ README: '' }, { 'log.dirs': '/disks/other' }, async (all) => {
      await all.start(1)
      all.kill(1)
      const added = {
        'broker-1': KAFKA,
        'backup-2024': { 'app.log': 'text', 'a.tmp': 'text' },
        'orders-0': { [SEGMENT]: 'records', 'partition.metadata': KAFKA_TOPIC_ID },
      }
      await all.onDisk(1, async (disk) => {
        for (const [name, files] of Object.entries(added)) {
          await write(disk, `/disks/other/${name}`, files)
        }
      })
      const contents = () =>
        Object.keys(added).map((name) => contentsOf(all.node(1).host.disk, `/disks/other/${name}`))
      const before = contents()
      await all.start(1)
      assert.deepEqual(contents(), before)
    })
  })

  it('accepts a directory inside a Kafka data directory if it was used before', async () => {
    await withFiles({ ...KAFKA, 'odradek/last-run': '' }, {}, (all) =>
      all.onDisk(1, async (disk) => rejectForeignDirectories(disk, ['/disks/other/odradek'])),
    )
  })

  it('starts on a new file system', async () => {
    const files = { 'lost+found/#12': '', README: 'mounted for Odradek' }
    await withFiles(files, { 'log.dirs': '/disks/other' }, (all) => all.start(1))
  })

  it('accepts directories that kafka-storage formatted and an earlier release used', async () => {
    await withFiles({ ...FORMATTED, 'quorum-state': 'vote' }, {}, (all) =>
      all.onDisk(1, async (disk) => {
        await write(disk, '/disks/unused', FORMATTED)
        rejectForeignDirectories(disk, ['/disks/other', '/disks/unused'])
        assert.throws(() => rejectForeignDirectories(disk, ['/disks/unused']), UserError)
      }),
    )
  })

  it('does not start empty if the data is under a misread spelling of the path', async () => {
    await withFiles({}, {}, (all) =>
      all.onDisk(1, async (disk) => {
        for (const [stored, configured] of [
          ['/disks/cafÃ©', '/disks/café'],
          ['/disks/Ã¼/cafÃ©/logs', '/disks/ü/café/logs'],
          ['/disks/ö/cafÃ©', '/disks/ö/café'],
          ['Ã©tÃ©', 'été'],
        ] as const) {
          const check = () => rejectForeignDirectories(disk, [configured])
          check()
          await write(disk, stored, { ...FORMATTED, 'quorum-state': 'vote' })
          assert.throws(check, { name: 'UserError', message: new RegExp(stored) })
          await write(disk, configured, { ...FORMATTED, 'quorum-state': 'vote' })
          check()
        }
        await write(disk, './dev', { ...FORMATTED, 'quorum-state': 'vote' })
        rejectForeignDirectories(disk, ['a/dev'])
      }),
    )
  })
})
