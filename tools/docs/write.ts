/** `npm run docs:write`: writes the generated pages of the manual. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ROOT } from '../test/files.ts'
import { generatedPages } from './generated-pages.ts'

for (const [path, text] of await generatedPages()) {
  mkdirSync(dirname(join(ROOT, path)), { recursive: true })
  writeFileSync(join(ROOT, path), text)
}
