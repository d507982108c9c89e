/** Generates generated/messages.ts from the .proto files. Run it from the repository root. */
import { writeFileSync } from 'node:fs'
import { messageTypes } from './types.ts'

writeFileSync('proto/generated/messages.ts', messageTypes())
