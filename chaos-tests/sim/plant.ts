/** Loaded with `--import`. Applies the deliberate bug named by PLANTED_BUG as its module loads. */
import { registerHooks } from 'node:module'
import { BUGS } from './bugs.ts'
import { mutate } from './mutations.ts'

const { id, file, mutation } = BUGS.find(({ id }) => id === process.env['PLANTED_BUG'])!
const target = import.meta.resolve(`../../${file}`)

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    if (url !== target) return loaded
    return { ...loaded, source: mutate(String(loaded.source), id, mutation) }
  },
})
