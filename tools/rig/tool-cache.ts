/** The directory of downloaded and built tools, which outlasts a run of the tests. */
import { homedir } from 'node:os'
import { join } from 'node:path'

export const TOOL_CACHE: string =
  process.env['TOOL_CACHE'] ??
  join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'odradek-interop')
