import { fileURLToPath } from 'node:url'

/** The path of the built `odradek` command, for tests that run it as a process. */
export const PROGRAM: string = fileURLToPath(new URL('../../node/odradek.cjs', import.meta.url))
