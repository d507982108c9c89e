/** Resolves the references of a JSON Schema. An `$id` may occur twice, as after inlining. */
import { isObject, type JsonObject } from '../json-text.ts'
import { own } from '../properties.ts'
import { InvalidSchemaError, shown } from '../schema.ts'

export type JsonNode = boolean | JsonObject

/** Returns the direct subschemas of a schema, each with its path. Throws InvalidSchemaError. */
export type Children = (node: JsonObject, path: string) => Iterable<readonly [JsonNode, string]>

/** A document, or a subschema that has its own `$id`. */
interface Resource {
  readonly base: string
  readonly root: JsonNode
  readonly anchors: Map<string, JsonNode>
  /** The subschemas that declare a dynamic anchor, by their fragment with its `#`. */
  readonly dynamicAnchors: Map<string, JsonObject>
  /** Whether its draft is earlier than 2019-09. */
  readonly isLegacy: boolean
  readonly parent: Resource | undefined
}

/** Relative references are resolved against this address, which belongs to no host. */
const BASE = 'schema://registry/root'
/** A property that holds a schema refers to a meta-schema, which no registry has as a subject. */
const META_SCHEMA = /^https?:\/\/json-schema\.org\/(draft[-/][\w-]+\/)?schema$/
/** The name under which `$recursiveAnchor` is a dynamic anchor. No fragment has it. */
export const RECURSIVE = '$recursiveAnchor'
/** The keywords whose value is a schema or a list of schemas. */
export const APPLICATORS = `additionalItems additionalProperties allOf anyOf contains else if items
  not oneOf prefixItems propertyNames then unevaluatedItems unevaluatedProperties`.split(/\s+/)
/** The keywords that apply a subschema for each name. */
export const NAMED_APPLICATORS = [
  'dependencies',
  'dependentSchemas',
  'patternProperties',
  'properties',
]
/** The keywords that have a subschema for each name, and those whose objects are not schemas. */
export const MAPS = ['$defs', 'definitions', ...NAMED_APPLICATORS]
const DATA_KEYWORDS = ['const', 'default', 'enum', 'examples']

/** Returns the address of a reference, and its fragment as it is written. */
function split(reference: string, base: string): [address: string, fragment: string] {
  const [, path, fragment] = /^([^#]*)#?(.*)$/s.exec(reference)!
  if (path === '') return [base, fragment!]
  // A base such as a URN cannot have relative references.
  const usable = [base, BASE].find((one) => URL.canParse(path!, one))
  return [usable === undefined ? path! : new URL(path!, usable).href, fragment!]
}

function decoded(fragment: string): string {
  try {
    return decodeURIComponent(fragment)
  } catch {
    return fragment
  }
}

function resourceOf(base: string, root: JsonNode, isLegacy: boolean, parent?: Resource): Resource {
  const draft = isObject(root) ? root['$schema'] : undefined
  if (typeof draft === 'string') isLegacy = /draft-0/.test(draft)
  return { base, root, anchors: new Map(), dynamicAnchors: new Map(), isLegacy, parent }
}

function targetIn({ root, anchors }: Resource, fragment: string): unknown {
  if (fragment !== '' && !fragment.startsWith('/')) return anchors.get(fragment)
  const steps = fragment.split('/').slice(1)
  return steps.reduce<unknown>((json, step) => {
    const name = step.replaceAll('~1', '/').replaceAll('~0', '~')
    return json instanceof Object ? own(json as JsonObject, name) : undefined
  }, root)
}

export class References {
  /** The target of each subschema that has a `$ref`. */
  readonly targets = new Map<JsonObject, JsonNode>()
  /** The subschemas whose `$ref` replaces their other keywords, as before draft 2019-09. */
  readonly alone = new Set<JsonObject>()
  /** Every subschema, with the resource that it belongs to. */
  readonly nodes = new Map<JsonObject, Resource>()
  /** The subschemas that keywords of JSON Schema lead to. Only these must be valid. */
  readonly checked = new Set<JsonObject>()
  readonly #resources = new Map<string, Resource>()
  readonly #named: ReadonlyMap<string, JsonNode>
  readonly #children: Children

  /** Each import comes after those that it depends on. Throws InvalidSchemaError. */
  constructor(
    root: JsonNode,
    imports: readonly (readonly [name: string, JsonNode])[],
    children: Children,
  ) {
    this.#children = children
    // The name of an import is the text of a `$ref`, which may be relative to an `$id`.
    const main = this.#addDocument(root, [BASE], false)
    const bases = new Set([main.base])
    for (const [name, document] of imports.toReversed()) {
      const addresses = [...new Set([...bases].map((base) => split(name, base)[0]))]
      bases.add(this.#addDocument(document, addresses, main.isLegacy).base)
    }
    this.#named = new Map(imports.map(([name, document]) => [split(name, BASE)[0], document]))
    // This also visits the nodes that only a reference shows to be schemas.
    for (const [node, resource] of this.nodes) {
      const reference = node['$ref']
      if (typeof reference !== 'string') continue
      if (resource.isLegacy) this.alone.add(node)
      const target = this.resolve(reference, node)
      if (target !== undefined) this.targets.set(node, target)
      else if (this.checked.has(node)) {
        const problem = `the $ref ${shown(reference)} cannot be resolved`
        throw new InvalidSchemaError(
          `${problem}; another document needs a reference with that name`,
        )
      }
    }
  }

  /** Returns the dynamic anchors that are in scope once validation has reached a subschema. */
  anchorsAt(node: JsonObject): ReadonlyMap<string, JsonObject> {
    const { dynamicAnchors } = this.nodes.get(node)!
    return node[RECURSIVE] === true
      ? new Map([[RECURSIVE, node], ...dynamicAnchors])
      : dynamicAnchors
  }

  #addDocument(root: JsonNode, addresses: readonly string[], isLegacy: boolean): Resource {
    const given = resourceOf(addresses[0]!, root, isLegacy)
    this.#add(root, given, '#')
    const resource = (isObject(root) && this.nodes.get(root)) || given
    for (const address of addresses) this.#register(address, resource)
    return resource
  }

  #register(address: string, resource: Resource): void {
    if (!this.#resources.has(address)) this.#resources.set(address, resource)
  }

  /** `path` is undefined below an unknown keyword, such as OpenAPI's `components`. */
  #add(node: unknown, parent: Resource, path: string | undefined): void {
    if (!isObject(node) || this.nodes.has(node)) return
    // Before draft 2019-09, a `$ref` replaces its `$id` too, but a document keeps its own address.
    const isReplaced = parent.isLegacy && typeof node['$ref'] === 'string' && node !== parent.root
    const id = isReplaced ? undefined : (node['$id'] ?? node['id'])
    const [base, fragment] = split(typeof id === 'string' ? id : '', parent.base)
    const isResource = typeof id === 'string' && fragment === '' && /^[^#]/.test(id)
    const resource = isResource ? resourceOf(base, node, parent.isLegacy, parent) : parent
    if (isResource) this.#register(base, resource)
    for (const anchor of [fragment, node['$anchor'], node['$dynamicAnchor']]) {
      if (typeof anchor === 'string' && !resource.anchors.has(anchor))
        resource.anchors.set(anchor, node)
    }
    const { $dynamicAnchor: name, [RECURSIVE]: isRecursive } = node
    if (typeof name === 'string') resource.dynamicAnchors.getOrInsert(`#${name}`, node)
    if (isRecursive === true && node === resource.root) resource.dynamicAnchors.set(RECURSIVE, node)
    this.nodes.set(node, resource)
    if (path !== undefined) {
      this.checked.add(node)
      for (const [child, at] of this.#children(node, path)) this.#add(child, resource, at)
    }
    for (const [keyword, value] of Object.entries(node)) {
      if (DATA_KEYWORDS.includes(keyword)) continue
      const children =
        MAPS.includes(keyword) && isObject(value) ? Object.values(value) : [value].flat()
      for (const child of children) this.#add(child, resource, undefined)
    }
  }

  /**
   * Tools that inline a fragment leave its references as they are, so a reference that its own
   * resource cannot resolve is tried in the enclosing ones.
   */
  resolve(reference: string, from: JsonObject): JsonNode | undefined {
    for (let scope = this.nodes.get(from); scope !== undefined; scope = scope.parent) {
      const [address, fragment] = split(reference, scope.base)
      const resource =
        (address === scope.base ? scope : this.#resources.get(address)) ??
        this.nodes.get(this.#named.get(split(reference, BASE)[0]) as JsonObject)
      if (resource === undefined && META_SCHEMA.test(address)) return true
      const target =
        resource && (targetIn(resource, decoded(fragment)) ?? targetIn(resource, fragment))
      if (typeof target !== 'boolean' && !isObject(target)) continue
      this.#add(target, resource!, undefined)
      return target
    }
    return undefined
  }
}
