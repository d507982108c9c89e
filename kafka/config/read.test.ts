import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { boundOf } from './group-values.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

const ROOT = join(import.meta.dirname, '../../')
const FOLDERS = ['base', 'cli', 'http', 'kafka', 'node', 'raft', 'replication', 'storage']
/** Files that do not count as reading a setting: tests and the definitions. */
const NOT_A_READER = /\.test\.ts$|\/testing\/|^kafka\/config\/(broker\/|docs)/
const TABLES = /^(kafka\/config\/(topic|group)-settings|storage\/log\/config)\.ts$/

function sources(skip: RegExp): string {
  return FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .map((path) => join(folder, path))
      .filter((path) => path.endsWith('.ts') && !NOT_A_READER.test(path) && !skip.test(path)),
  )
    .map((path) => readFileSync(join(ROOT, path), 'utf8'))
    .join('\n')
}

describe('config/read', () => {
  it('reads every broker setting that is not marked as having no effect', () => {
    const text = sources(/^$/)
    // A broker setting that is the default of a topic setting is read under that name.
    // The names of the bounds of group settings are derived from the settings' own names.
    const bounds = GROUP_SETTINGS.flatMap((one) => [boundOf(one, 'min'), boundOf(one, 'max')])
    const unread = BROKER_SETTINGS.filter(
      ({ name, noEffect }) =>
        noEffect === undefined && !text.includes(`'${name}'`) && !bounds.includes(name),
    )
    assert.deepEqual(
      unread.map(({ name }) => name),
      [],
    )
  })

  it('reads every topic and group setting that has an effect', () => {
    const text = sources(TABLES)
    // The log reads its settings by the names of their fields.
    const fields = new Map(TOPIC_SETTINGS.map(({ name, logField }) => [name, logField]))
    const unread = [...TOPIC_SETTINGS, ...GROUP_SETTINGS].filter(
      ({ name, noEffect }) =>
        noEffect === undefined && !text.includes(fields.get(name) ?? `'${name}'`),
    )
    assert.deepEqual(
      unread.map(({ name }) => name),
      [],
    )
  })
})
