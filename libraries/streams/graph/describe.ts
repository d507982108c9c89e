/** Describes the topology of an application as text or as a Mermaid diagram. */
import type { Definition } from './definition.ts'
import type { Node } from './graph.ts'

export type Format = 'text' | 'mermaid'

export function describe(app: Definition, format: Format = 'text'): string {
  return format === 'text' ? textOf(app) : mermaidOf(app)
}

function textOf({ name, globals, parts }: Definition): string {
  const lines = [name]
  for (const table of globals) lines.push(`  global table ${table.name} of ${table.changelog}`)
  parts.forEach(({ nodes }, at) => {
    lines.push(`  sub-topology ${at + 1}`)
    const numbers = new Map(nodes.map((node, i) => [node, i + 1]))
    for (const node of nodes) {
      const from = node.inputs.map(({ node: giver, port }) => {
        return `${numbers.get(giver)}${port === 'results' ? '' : ` ${port}`}`
      })
      const reads = (node.reads ?? []).map((table) => `joins ${numbers.get(table)}`)
      const links = [...(from.length === 0 ? [] : [`from ${from.join(', ')}`]), ...reads]
      const tail = links.length === 0 ? '' : ` (${links.join('; ')})`
      lines.push(`    ${numbers.get(node)}. ${titleOf(node)}${tail}`)
    }
  })
  return `${lines.join('\n')}\n`
}

function titleOf({ kind, name, source, store }: Node): string {
  const topic = source === undefined || source.topic.name === name ? '' : ` of ${source.topic.name}`
  const kept = store === undefined ? '' : `, ${store.value.name} store`
  return `${kind}${name === undefined ? '' : ` ${name}`}${topic}${kept}`
}

function mermaidOf({ globals, flow: { nodes } }: Definition): string {
  const topics = new Map<string, string>()
  const boxes: string[] = []
  const arrows: string[] = []
  const box = (id: string, label: string) => boxes.push(`  ${id}[${JSON.stringify(label)}]`)
  const arrow = (from: string, to: string, label = '') => {
    arrows.push(`  ${from} -->${label === '' ? '' : `|${JSON.stringify(label)}|`} ${to}`)
  }
  const topicBox = (name: string) =>
    topics.getOrInsertComputed(name, () => {
      boxes.push(`  t${topics.size}[(${JSON.stringify(name)})]`)
      return `t${topics.size}`
    })
  globals.forEach(({ name, changelog }, at) => {
    box(`g${at}`, `global table ${name}`)
    arrow(topicBox(changelog), `g${at}`)
  })
  const idOf = (node: Node): string => {
    if (node.sink !== undefined) return topicBox(node.sink.topic)
    if (node.source !== undefined && node.store === undefined)
      return topicBox(node.source.topic.name)
    return `n${nodes.indexOf(node)}`
  }
  for (const node of nodes) {
    const id = idOf(node)
    if (id.startsWith('n')) box(id, `${node.kind} ${node.name ?? ''}`.trim())
    if (node.source !== undefined && id.startsWith('n')) {
      arrow(topicBox(node.source.topic.name), id)
    }
    for (const edge of node.inputs) {
      const label = edge.port === 'results' ? '' : edge.port
      arrow(idOf(edge.node), id, label)
    }
    const global = globals.findIndex(({ name }) => name === node.name && node.reads !== undefined)
    if (global !== -1) arrow(`g${global}`, id, 'row')
    for (const table of node.reads ?? []) arrow(idOf(table), id, 'row')
  }
  return ['flowchart LR', ...boxes, ...arrows, ''].join('\n')
}
