/** A fake controller that handles only the APIs that a test has scripted. */
import type { Infer, Struct, Written } from '../../../base/wire/schema.ts'
import type { Caller, ControllerPort } from '../../control.ts'
import type { Api } from '../define.ts'

type Answer<Q extends Struct, S extends Struct> = (
  request: Infer<Q>,
  caller?: Caller,
) => Promise<Written<S>>

export class FakeController implements ControllerPort {
  readonly #answers = new Map<number, { api: Api; answer: Answer<Struct, Struct> }>()
  readonly #otherwise: (name: string) => Error

  /** `otherwise` creates the error for all other requests. */
  constructor(otherwise = (name: string) => new Error(`${name} was not expected`)) {
    this.#otherwise = otherwise
  }

  /** Sets the handler for an API. */
  on<Q extends Struct, S extends Struct>(api: Api<Q, S>, answer: Answer<Q, S>): this {
    this.#answers.set(api.key, { api, answer: answer as Answer<Struct, Struct> })
    return this
  }

  api(key: number): Api | undefined {
    return this.#answers.get(key)?.api
  }

  async ask<Q extends Struct, S extends Struct>(
    { key, name }: Api<Q, S>,
    request: Infer<Q>,
    caller?: Caller,
  ): Promise<Written<S>> {
    const found = this.#answers.get(key)
    if (found === undefined) throw this.#otherwise(name)
    return (await found.answer(request, caller)) as Written<S>
  }
}
