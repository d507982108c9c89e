/**
 * State of the controller that Kafka has no record for. It is stored as config resources of a type
 * that no client can name. A release that does not know a resource keeps and ignores it, so this
 * state does not prevent a rollback.
 */
import { type ConfigOverrides, type MetadataImage, overridesOf } from './image.ts'
import type { MetadataRecord } from './records.ts'

const RESOURCE_TYPE = 100

export const storedState = (image: MetadataImage, resourceName: string): ConfigOverrides =>
  overridesOf(image, RESOURCE_TYPE, resourceName)

/** Returns the records that replace all values of a resource. */
export function stateRecords(
  image: MetadataImage,
  resourceName: string,
  values: ConfigOverrides,
): MetadataRecord[] {
  const before = storedState(image, resourceName)
  return [...new Set([...before.keys(), ...values.keys()])]
    .filter((name) => before.get(name) !== values.get(name))
    .map((name) => {
      const value = values.get(name) ?? null
      return { type: 'ConfigRecord', resourceType: RESOURCE_TYPE, resourceName, name, value }
    })
}
