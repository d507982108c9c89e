/** The errors that the requests of share groups have in common. */

import { errorName } from '../../../../base/wire/errors.ts'
import type { Failure } from '../../../api/spec.ts'

export function coordinatorFailure(errorCode: number): Failure {
  return { errorCode, message: `The coordinator cannot serve the group (${errorName(errorCode)}).` }
}
