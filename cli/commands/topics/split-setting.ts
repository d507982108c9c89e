/** Reads the `--config` option of the commands for topics, groups and backups. */
import { UserError } from '../../../base/errors.ts'
import { plainValue } from '../../../libraries/client/options/setting-units.ts'
import { EXIT } from '../../client/session.ts'

export function splitSetting(text: string): readonly [name: string, value: string] {
  const at = text.indexOf('=')
  if (at < 1) throw new UserError(`--config must be key=value, not '${text}'`, EXIT.usage)
  const name = text.slice(0, at)
  return [name, plainValue(name, text.slice(at + 1))]
}
