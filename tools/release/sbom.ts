/** Prints the bill of materials. */

import { ensureBuilt } from '../../base/testing/build.ts'
import { billOfMaterials } from './bill-of-materials.ts'

ensureBuilt()

process.stdout.write(await billOfMaterials())
