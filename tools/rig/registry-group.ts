/** A cluster of server processes that serve the schema registry. */
import { freePorts } from '../../base/testing/free-ports.ts'
import type { ServerProcess } from './processes.ts'
import { type GroupOptions, ServerGroup } from './server-group.ts'

export interface RegistryGroup {
  readonly group: ServerGroup
  /** The registry's URL on each node. */
  readonly urls: readonly string[]
}

/** Applies from the next start. */
export function configure({ options }: ServerProcess, url: string): void {
  options.properties = { ...options.properties, 'schema.registry.address': new URL(url).host }
}

export async function startRegistryGroup(options: GroupOptions): Promise<RegistryGroup> {
  const group = await ServerGroup.prepare(options)
  const taken = group.nodes.flatMap(({ ports }) => Object.values(ports))
  const free = (await freePorts(taken.length + options.count)).filter((one) => !taken.includes(one))
  const scheme = options.properties?.['http.tls'] === 'node' ? 'https' : 'http'
  const urls = group.nodes.map((node, at) => {
    const url = `${scheme}://127.0.0.1:${free[at]}`
    configure(node, url)
    return url
  })
  try {
    await group.start()
  } catch (error) {
    await group.remove()
    throw error
  }
  return { group, urls }
}
