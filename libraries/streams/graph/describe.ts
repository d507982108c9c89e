/** Describes the topology of an application as text or as a Mermaid diagram. */
import type { Definition } from './definition.ts'
import type { Node } from './graph.ts'

export type Format = 'text' | 'mermaid'

/** A node of the diagram, which represents a topic or an operator. */
interface Box {
  readonly id: string
  readonly label: string
  readonly isTopic: boolean
}

interface Arrow {
  readonly from: string
  readonly to: string
  /** The name of the output, such as 'final' or a branch of `split`. */
  readonly label: string
}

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

function mermaidOf({ globals, parts }: Definition): string {
  const topics = new Map<string, string>()
  const boxes: Box[] = []
  const arrows: Arrow[] = []
  const topicBox = (name: string) => {
    const known = topics.get(name)
    if (known !== undefined) return known
    const id = `t${topics.size}`
    topics.set(name, id)
    boxes.push({ id, label: name, isTopic: true })
    return id
  }
  globals.forEach(({ name, changelog }, at) => {
    boxes.push({ id: `g${at}`, label: `global table ${name}`, isTopic: false })
    arrows.push({ from: topicBox(changelog), to: `g${at}`, label: '' })
  })
  const nodes = parts.flatMap((part) => part.nodes)
  const idOf = (node: Node): string => {
    if (node.sink !== undefined) return topicBox(node.sink.topic)
    if (node.source !== undefined && node.store === undefined)
      return topicBox(node.source.topic.name)
    return `n${nodes.indexOf(node)}`
  }
  for (const node of nodes) {
    const id = idOf(node)
    if (id.startsWith('n'))
      boxes.push({ id, label: `${node.kind} ${node.name ?? ''}`.trim(), isTopic: false })
    if (node.source !== undefined && id.startsWith('n')) {
      arrows.push({ from: topicBox(node.source.topic.name), to: id, label: '' })
    }
    for (const edge of node.inputs) {
      const label = edge.port === 'results' ? '' : edge.port
      arrows.push({ from: idOf(edge.node), to: id, label })
    }
    const global = globals.findIndex(({ name }) => name === node.name && node.reads !== undefined)
    if (global !== -1) arrows.push({ from: `g${global}`, to: id, label: 'row' })
    for (const table of node.reads ?? []) arrows.push({ from: idOf(table), to: id, label: 'row' })
  }
  const lines = boxes.map(({ id, label, isTopic }) => {
    const text = JSON.stringify(label)
    return isTopic ? `  ${id}[(${text})]` : `  ${id}[${text}]`
  })
  const links = arrows.map(({ from, to, label }) => {
    return `  ${from} -->${label === '' ? '' : `|${JSON.stringify(label)}|`} ${to}`
  })
  return ['flowchart LR', ...lines, ...links, ''].join('\n')
}
