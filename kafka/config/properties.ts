/** Parses the properties files of a node. */
import { type Property, propertiesIn, type SettingNames } from '../../base/properties.ts'
import { expectNoSecretIn, isSecretSetting } from './secrets.ts'
import { brokerSetting } from './settings.ts'

const NAMES: SettingNames = {
  isKnown: (name) => brokerSetting(name) !== undefined,
  isSecret: (name) => isSecretSetting(name),
}

/** Returns entries in file order, including duplicates (the last one wins). Throws UserError. */
export function parseProperties(text: string): Property[] {
  const properties = propertiesIn(text, NAMES)
  for (const { name, value, line } of properties) expectNoSecretIn(name, value, `line ${line}`)
  return properties
}

/** Returns the entries that a backslash continues on another line. */
export const joinedProperties = (text: string): Property[] =>
  propertiesIn(text, NAMES).filter(({ isJoined }) => isJoined)
