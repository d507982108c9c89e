/** Finds subjects and versions, or throws the RegistryError that clients expect. */
import {
  NOT_PERMITTED,
  RegistryError,
  SUBJECT_NOT_FOUND,
  VERSION_NOT_FOUND,
} from '../../libraries/schemas/rest-types.ts'
import { GLOBAL } from './records.ts'
import type { RegistryState, Version } from './state.ts'

export const LATEST = -1

export const subjectNotFound = (subject: string): RegistryError =>
  new RegistryError(SUBJECT_NOT_FOUND, `Subject '${subject}' not found.`)

export function versionsIn(state: RegistryState, subject: string, withDeleted: boolean) {
  const versions = state.versions(subject, withDeleted)
  if (versions.length === 0) throw subjectNotFound(subject)
  return versions
}

export function versionIn(
  state: RegistryState,
  subject: string,
  version: number,
  withDeleted: boolean,
): Version {
  const versions = versionsIn(state, subject, withDeleted)
  const found =
    version === LATEST
      ? (versions.findLast(({ isDeleted }) => !isDeleted) ?? versions.at(-1))
      : versions.find((one) => one.version === version)
  if (found !== undefined) return found
  throw new RegistryError(VERSION_NOT_FOUND, `Version ${version} not found.`)
}

export function expectWritable(state: RegistryState, subject: string): void {
  if (!state.modeOf(subject).startsWith('READONLY')) return
  const what = subject === GLOBAL ? 'The registry' : `Subject ${subject}`
  throw new RegistryError(NOT_PERMITTED, `${what} is in read-only mode`)
}
