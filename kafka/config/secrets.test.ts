import assert from 'node:assert/strict'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { loadSettings, type SettingsSources } from './load.ts'

const SECRET = 'Hunter2'
const NAMES = [
  ...BROKER_SETTINGS.filter(({ type }) => type === 'PASSWORD').map(({ name }) => name),
  'listener.name.sasl_ssl.ssl.key.password',
  'listener.name.sasl_ssl.plain.sasl.jaas.config',
]
const NEIGHBOURS = ['num.partitions=3', 'log.dirs=/data', 'listeners=PLAINTEXT://:9092', 'typo=1']

function* mistakesWith(name: string): Generator<SettingsSources> {
  const file = (text: string) => ({ file: { path: 'a.properties', text } })
  for (const separator of ['=', ' = ', ':', ' ', '']) {
    const line = name + separator + SECRET
    yield file(line)
    if (separator === '') continue
    for (const before of NEIGHBOURS) {
      for (const joint of ['\\\n', ' \\\r\n  ', '\\\n#', ' ', '']) yield file(before + joint + line)
    }
    yield { environment: { ODRADEK_NUM_PARTITIONS: `3\n${line}` } }
    yield { flags: { 'num.partitions': `3,${line}` } }
  }
  for (const value of [`\n${SECRET}`, `a\n${SECRET}==`, `"${SECRET}"`, `${SECRET} # note`]) {
    yield file(`${name}=${value}`)
  }
  yield { flags: { [name + SECRET]: '' } }
}

describe('kafka/config/secrets', () => {
  it('keeps a secret out of errors, notes and other settings, whatever the mistake', () => {
    for (const sources of NAMES.flatMap((name) => [...mistakesWith(name)])) {
      let output: string
      try {
        const settings = loadSettings(sources)
        const others = [...settings.statics].filter(([name]) => !NAMES.includes(name))
        output = JSON.stringify([settings.notes, others])
      } catch (error) {
        output = String(error)
      }
      assert.ok(!output.includes(SECRET), `${JSON.stringify(sources)}: ${output}`)
    }
  })
})
