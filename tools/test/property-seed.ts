/** Seeds every fast-check property and sample that has no seed of its own. */
import * as fc from 'fast-check'
import { SEED } from '../../base/testing/test-run.ts'

fc.configureGlobal({ seed: SEED })
