/**
 * Turns Kubernetes objects into a TypeScript program, so that a misspelled field fails to compile.
 */

export interface KubernetesObject {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec?: Readonly<Record<string, unknown>>
  readonly data?: Readonly<Record<string, string>>
}

/** Modules of the package kubernetes-types, by apiVersion. */
const MODULES: Readonly<Record<string, string>> = {
  v1: 'core/v1',
  'apps/v1': 'apps/v1',
  'batch/v1': 'batch/v1',
  'networking.k8s.io/v1': 'networking/v1',
  'policy/v1': 'policy/v1',
  'rbac.authorization.k8s.io/v1': 'rbac/v1',
}

export interface TypedSource {
  readonly source: string
  /** The number of objects that are type-checked. */
  readonly count: number
  /** Kinds that the package does not know. */
  readonly untyped: readonly string[]
}

export function typedSource(objects: readonly KubernetesObject[]): TypedSource {
  const types = new Set<string>()
  const untyped = new Set<string>()
  const lines: string[] = []
  for (const object of objects) {
    const module = MODULES[object.apiVersion]
    if (module === undefined) {
      untyped.add(object.kind)
      continue
    }
    types.add(`import type { ${object.kind} } from 'kubernetes-types/${module}'`)
    // A null only removes a field, so the types do not allow it.
    const json = JSON.stringify(object, (_key, value) => value ?? undefined)
    lines.push(`export const o${lines.length}: ${object.kind} = ${json}`)
  }
  const source = `${[...types, ...lines].join('\n')}\n`
  return { source, count: lines.length, untyped: [...untyped].sort() }
}
