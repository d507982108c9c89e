import { built } from './build.ts'

/** The path of the built `odradek` command, for tests that run it as a process. */
export const PROGRAM: string = built('node/odradek.cjs')
