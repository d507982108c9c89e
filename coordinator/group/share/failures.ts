/** The errors that the requests of share groups have in common. */
import type { Failure } from '../../../kafka/api/spec.ts'
import { errorName } from '../../../wire/errors.ts'

export function coordinatorFailure(errorCode: number): Failure {
  return { errorCode, message: `The coordinator cannot serve the group (${errorName(errorCode)}).` }
}
