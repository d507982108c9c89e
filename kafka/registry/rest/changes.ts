/** The requests that delete versions, and those for the configuration and the mode. */
import {
  CONFIG_NOT_FOUND,
  MODE_NOT_FOUND,
  RegistryError,
} from '../../../libraries/schemas/rest-types.ts'
import { LATEST, subjectNotFound, versionIn, versionsIn } from '../lookups.ts'
import { GLOBAL } from '../records.ts'
import { configIn, type Input, modeIn } from './input.ts'
import { authorize, change, type Session } from './session.ts'

/** Returns the subject, and a state that is current. */
async function access(session: Session, operation: 'describe' | 'alterConfigs', input: Input) {
  const { subject } = input
  authorize(session, operation, subject)
  return { subject, state: await session.registry.current() }
}

export async function deleteVersions(session: Session, input: Input): Promise<number | number[]> {
  const { subject, state } = await access(session, 'alterConfigs', input)
  const isPermanent = input.flag('permanent')
  const given = input.version
  const last = versionsIn(state, subject, true).at(-1)!
  // A permanent deletion follows a soft one, so there `latest` includes soft-deleted versions.
  const isLast = isPermanent && given === LATEST
  const version = given && (isLast ? last : versionIn(state, subject, given, true)).version
  const request = isPermanent ? 'DeleteSchemasPermanently' : 'DeleteSchemas'
  const outcome = await change(session, request, { type: 'delete', subject, version, isPermanent })
  return version ?? outcome.versions.map((one) => one.version)
}

export async function getConfig(session: Session, input: Input): Promise<object> {
  const { subject, state } = await access(session, 'describe', input)
  const isFound = subject === GLOBAL || state.configs.has(subject) || input.flag('defaultToGlobal')
  if (isFound) return state.configOf(subject)
  const message = `Subject '${subject}' does not have subject-level compatibility configured`
  throw new RegistryError(CONFIG_NOT_FOUND, message)
}

export async function setConfig(session: Session, input: Input): Promise<object> {
  const { subject } = input
  authorize(session, 'alterConfigs', subject)
  const config = configIn(input.body)
  await change(session, 'AlterSchemaConfig', { type: 'config', subject, config })
  const isEmpty = Object.keys(config).length === 0
  const { compatibilityLevel: compatibility, ...others } = isEmpty
    ? session.registry.state.configOf(subject)
    : config
  return { compatibility, ...others }
}

export async function deleteConfig(session: Session, input: Input): Promise<object> {
  const { subject, state } = await access(session, 'alterConfigs', input)
  if (subject !== GLOBAL && !state.configs.has(subject)) throw subjectNotFound(subject)
  const config = state.configOf(subject)
  await change(session, 'DeleteSchemaConfig', { type: 'config', subject, config: null })
  return config
}

export async function getMode(session: Session, input: Input): Promise<object> {
  const { subject, state } = await access(session, 'describe', input)
  const isFound = subject === GLOBAL || state.modes.has(subject) || input.flag('defaultToGlobal')
  if (isFound) return { mode: state.modeOf(subject) }
  const message = `Subject '${subject}' does not have subject-level mode configured`
  throw new RegistryError(MODE_NOT_FOUND, message)
}

export async function setMode(session: Session, input: Input): Promise<object> {
  const { subject } = input
  authorize(session, 'alterConfigs', subject)
  const mode = modeIn(input.body)
  const isForced = input.flag('force')
  await change(session, 'AlterSchemaMode', { type: 'mode', subject, mode, isForced })
  return { mode: mode ?? undefined }
}

export async function deleteMode(session: Session, input: Input): Promise<object> {
  const { subject, state } = await access(session, 'alterConfigs', input)
  if (subject !== GLOBAL && !state.modes.has(subject)) throw subjectNotFound(subject)
  const mode = state.modeOf(subject)
  await change(session, 'DeleteSchemaMode', { type: 'mode', subject, mode: null, isForced: false })
  return { mode }
}
