/** A broker's registration carries its shared defaults, in the name of a feature. */
import { type Defaults, defaultsIn } from '../../config/shared-defaults.ts'
import type { MetadataImage } from '../image/image.ts'

const PREFIX = 'odradek.defaults:'

export function defaultsFeature(defaults: Defaults) {
  return { name: PREFIX + JSON.stringify([...defaults].sort()), minVersion: 0, maxVersion: 1 }
}

/** Returns the declarations as text, which changes only if one of them does. */
export function declarationsIn({ brokers }: MetadataImage): string {
  const rows = [...brokers.values()].flatMap(({ id, features }) => {
    const declared = features.find(({ name }) => name.startsWith(PREFIX))?.name
    return declared === undefined ? [] : `[${id},${declared.slice(PREFIX.length)}]`
  })
  return `[${rows.sort().join()}]`
}

/** Leaves out a broker whose stored registration declares nothing, as its values are unknown. */
export function declaredDefaults(declarations: string): Map<number, Defaults> {
  const rows = JSON.parse(declarations) as [number, [string, string][]][]
  return new Map(rows.map(([nodeId, values]) => [nodeId, defaultsIn(values)]))
}
