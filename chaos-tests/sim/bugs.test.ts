/**
 * Checks that each deliberate bug can still be applied to the product's code. `mutate.ts`
 * checks that the tests find the bugs.
 */

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { transformSync } from 'esbuild'
import { BUGS } from './bugs.ts'
import { type Bug, MARKER, mutate, never, OutOfDate, rewrite } from './mutations.ts'
import { storedPlans } from './stored-plans.ts'

const sourceOf = (file: string) => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
const wordsOf = (text: string) => new Set(text.match(/#?[a-z]\w*/gi))

/** Names that a mutation may introduce although its module does not use them. */
const NEW_NAMES = new Set(
  'try catch true false undefined Math min max filter includes some splice one id exists'.split(
    ' ',
  ),
)

describe('chaos-tests/sim/bugs', () => {
  it('applies each bug to its marked statement, and the result is valid code', () => {
    for (const { id, file, mutation } of BUGS) {
      transformSync(mutate(sourceOf(file), id, mutation), { loader: 'ts' })
    }
  })

  // If a mutation used a variable that has since been renamed, the mutated code would throw, and
  // the bug would wrongly be reported as found.
  it('introduces no names that the module lacks', () => {
    const unknown = BUGS.flatMap(({ id, file, mutation, namesFrom = file }) => {
      const known = wordsOf(sourceOf(file) + sourceOf(namesFrom))
      return [...wordsOf(mutate(sourceOf(file), id, mutation))]
        .filter((word) => !known.has(word) && !NEW_NAMES.has(word))
        .map((word) => `${id}: ${word}`)
    })
    assert.deepEqual(unknown, [])
  })

  it('has a bug for each marker in the mutated modules', () => {
    const marked = [...new Set(BUGS.map(({ file }) => file))].flatMap((file) =>
      [...sourceOf(file).matchAll(MARKER)].flatMap((match) => match[1]!.split(', ')),
    )
    assert.deepEqual(marked.sort(), BUGS.map(({ id }) => id).sort())
  })

  it('has a test or a stored plan for each bug', () => {
    const planned = new Set(
      storedPlans()
        .values()
        .map(({ bug }) => bug),
    )
    const isCaught = ({ id, test }: Bug) =>
      test === undefined ? planned.has(id) : existsSync(new URL(`../../${test}`, import.meta.url))
    assert.deepEqual(
      BUGS.filter((bug) => !isCaught(bug)).map(({ id }) => id),
      [],
    )
  })

  it('has the bug of each stored plan', () => {
    const ids = new Set(BUGS.map(({ id }) => id))
    const unpaired = [...storedPlans()].filter(([, { bug }]) => !ids.has(bug))
    assert.deepEqual(
      unpaired.map(([name]) => name),
      [],
    )
  })

  it('is not affected by renaming, and reports a statement of another shape', () => {
    const code = (name: string) => `// Mutation test: a\nif (f(${name}) < 2)\n  return 1\n`
    for (const name of ['end', 'this.#logEnd']) {
      assert.equal(mutate(code(name), 'a', never), '// Mutation test: a\nif (false)\n  return 1\n')
      assert.ok(mutate(code(name), 'a', rewrite('@(@) <', '$2 <')).includes(`if (${name} < 2)`))
    }
    assert.throws(() => mutate(code('end'), 'a', rewrite('@ > @', '$1')), OutOfDate)
    assert.throws(() => mutate(code('end'), 'b', never), OutOfDate)
  })
})
