/** `npm run sbom`: prints the bill of materials. */
import { billOfMaterials } from './bill-of-materials.ts'

process.stdout.write(await billOfMaterials())
