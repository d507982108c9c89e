/** Writes proto/generated/messages.ts. Run it from the repository root. */
import { writeFileSync } from 'node:fs'
import { messageTypes } from './types.ts'

writeFileSync('proto/generated/messages.ts', messageTypes())
