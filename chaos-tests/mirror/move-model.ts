/**
 * Two teams move in and back in a random order, while both clusters change. The model knows each
 * topic's state, records and position, and which ACLs each cluster may have.
 */
import assert from 'node:assert/strict'
import { type Acl, PATTERNS, RESOURCES } from '../../base/security/acls.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { describeAcl, topicPattern } from '../../cli/mirror/acl-set.ts'
import { statesOf, type TopicState } from '../../cli/mirror/states.ts'
import { addAcls, removeAcls } from '../../libraries/client/admin/acls.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { deleteTopic, listTopics } from '../../libraries/client/admin/topics.ts'
import { aclOf, type Party, textRecords } from './party.ts'
import { type Invocation, runInterrupted } from './sim-commands.ts'
import { SimPair } from './sim-pair.ts'

interface Topic {
  readonly name: string
  state: TopicState
  /** What the cluster that accepts the writes had after the last of them. */
  records: string[]
  positions: string[]
}

const TEAMS = ['a', 'b']
const OWN_TOPIC = 'b-salaries'
const RETENTION_MS = '604800000'

const covers = ({ patternType, resourceName }: Acl, name: string) =>
  patternType === PATTERNS.prefixed ? name.startsWith(resourceName) : name === resourceName

class MoveModel {
  readonly history: string[] = []
  readonly #pair: SimPair
  readonly #random: SimRandom
  readonly #topics: Topic[] = []
  readonly #revoked: Acl[] = []

  constructor(pair: SimPair, seed: number) {
    this.#pair = pair
    this.#random = new SimRandom(seed)
  }

  async run(steps: number): Promise<void> {
    const { here, source } = this.#pair
    await here.create(OWN_TOPIC)
    const readers = TEAMS.map((team) => aclOf(team, 'read', 'topic', `${team}-*`))
    await addAcls(source.requests, [
      ...readers,
      ...[...TEAMS, 'root'].map((user) => aclOf(user, 'write', 'transactionalId', `${user}-*`)),
      aclOf('root', 'all', 'topic', '*'),
      aclOf('root', 'alter', 'cluster'),
    ])
    for (const team of [...TEAMS, ...TEAMS]) await this.#add(team, 'uncopied')
    for (let step = 0; step < steps; step++) {
      const team = this.#pick(TEAMS)!
      for (let count = 0; count < 3; count++) await this.#disturb(this.#pick(this.#topics)!)
      const isDue = (...states: TopicState[]) =>
        this.#of(team, ...states).length > 0 && this.#random.chance(0.75)
      if (isDue('copying')) await this.#promote(team)
      else if (isDue('promoted', 'returned')) await this.#back(team)
      else await this.#create(team)
      await this.#check()
    }
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(Math.max(1, items.length))]
  }

  #of(team: string, ...states: TopicState[]): Topic[] {
    return this.#topics.filter(({ name, state }) => name.startsWith(team) && states.includes(state))
  }

  #ownerOf({ state }: Topic): Party {
    return state === 'promoted' || state === 'new' ? this.#pair.here : this.#pair.source
  }

  async #add(team: string, state: TopicState): Promise<void> {
    const topic = { name: `${team}-${this.#topics.length}`, state, records: [], positions: [] }
    this.#topics.push(topic)
    await this.#ownerOf(topic).create(topic.name)
    await this.#use(topic)
  }

  /** Writes records around a transaction, and moves the team's group forwards or backwards. */
  async #use(topic: Topic): Promise<void> {
    const [party, { name }] = [this.#ownerOf(topic), topic]
    await party.cluster.refresh(name)
    const records = textRecords(1 + this.#random.below(3), { key: Buffer.from('key') })
    const writer = await party.transactional(name)
    writer.begin()
    await writer.send(name, records)
    await (this.#random.chance(0.5) ? writer.commit() : writer.abort())
    await this.#pair.pause(100)
    await party.send(name, records)
    const [range] = await party.ranges(name)
    await party.commit(`${name[0]}-group`, name, [this.#random.below(range!.latest + 1)])
    topic.records = await party.records(name)
    topic.positions = await party.positions(name)
  }

  async #disturb(topic: Topic): Promise<void> {
    const { here } = this.#pair
    const { name, state } = topic
    const action = this.#pick(['use', 'use', 'use', 'revoke', 'shorten', 'delete'])
    this.history.push(`${action} ${name} (${state})`)
    if (action === 'revoke') {
      const acl = this.#pick(await here.acls())
      if (acl === undefined) return
      await removeAcls(here.requests, [acl])
      this.#revoked.push(acl)
    } else if (action === 'shorten' && state === 'promoted') {
      await alterConfigs(here.requests, { topic: name }, { 'retention.ms': 86_400_000 })
    } else if (action === 'delete' && ['copying', 'promoted', 'returned'].includes(state)) {
      await deleteTopic(here.requests, name)
      topic.state = state === 'promoted' ? 'deleted' : 'discarded'
    } else if (state !== 'deleted') await this.#use(topic)
  }

  async #create(team: string): Promise<void> {
    if (this.#random.chance(0.3)) await this.#add(team, 'uncopied')
    const excluded = this.#pick(this.#of(team, 'copying'))
    for (const topic of this.#of(team, 'uncopied', 'discarded')) topic.state = 'copying'
    if (excluded !== undefined) excluded.state = 'discarded'
    const exclude = excluded === undefined ? [] : [excluded.name]
    await this.#run(
      { command: 'create', topics: [`${team}-*`], exclude },
      this.#of(team, 'copying'),
    )
  }

  async #promote(team: string): Promise<void> {
    await this.#run({ command: 'promote', topics: [`${team}-*`] }, this.#of(team, 'copying'))
    for (const topic of this.#of(team, 'copying')) topic.state = 'promoted'
  }

  async #back(team: string): Promise<void> {
    const { include } = (await mirrorStatus(this.#pair.here.requests))!.source
    if (include.includes(`${team}-*`) && this.#random.chance(0.5)) await this.#add(team, 'new')
    const staying = this.#of(TEAMS.find((other) => other !== team)!, 'promoted')
    await this.#run({ command: 'back', exclude: staying.map(({ name }) => name) })
    for (const topic of this.#of(team, 'promoted', 'new')) topic.state = 'returned'
  }

  /** After every interruption, a new ACL must be in the plan, and undo no revocation. */
  async #run(invocation: Invocation, copied: readonly Topic[] = []): Promise<void> {
    const { here, source } = this.#pair
    this.history.push(JSON.stringify(invocation))
    const known = new Set((await here.acls()).map(describeAcl))
    const sourceAcls = await source.acls()
    const selection =
      invocation.command === 'create'
        ? invocation.topics!
        : (await mirrorStatus(here.requests))!.source.include
    // A selected prefix also covers the names that have no topic here.
    const isFree = ({ name, state }: Topic) =>
      state === 'discarded' && selection.includes(`${name[0]}-*`)
    const others = [
      OWN_TOPIC,
      ...this.#topics.flatMap((one) => (copied.includes(one) || isFree(one) ? [] : one.name)),
    ]
    const aclsOfOthers = () => Promise.all(others.map((name) => here.acls(name)))
    const before = await aclsOfOthers()
    await runInterrupted(this.#pair, invocation, async (output) => {
      for (const acl of await here.acls()) {
        const text = describeAcl(acl)
        if (known.has(text)) continue
        known.add(text)
        assert.notEqual(invocation.command, 'back', text)
        assert.ok(output.includes(`plan: add the ACL ${text}`), text)
        assert.notEqual(acl.resourceType, RESOURCES.cluster, text)
        assert.ok(!this.#isRevoked(acl), text)
      }
      assert.deepEqual(await source.acls(), sourceAcls)
      assert.deepEqual(await aclsOfOthers(), before)
    })
    for (const { name } of copied) {
      const users = (await here.acls(name)).map(({ principal }) => principal)
      for (const acl of await source.acls(name)) {
        const isRevoked = this.#isRevoked({ ...acl, ...topicPattern(name) })
        assert.ok(isRevoked || users.includes(acl.principal), `${acl.principal} on ${name}`)
      }
    }
  }

  #isRevoked(acl: Acl): boolean {
    return this.#revoked
      .filter((one) => one.principal === acl.principal && one.resourceType === acl.resourceType)
      .some((one) => covers(one, acl.resourceName) || covers(acl, one.resourceName))
  }

  async #check(): Promise<void> {
    const { here, source } = this.#pair
    const states = statesOf((await mirrorStatus(here.requests))!)
    const present = await listTopics(here.requests)
    for (const topic of this.#topics) {
      const { name, state, records, positions } = topic
      assert.equal(states.get(name) ?? 'uncopied', state, name)
      assert.equal(
        present.includes(name),
        ['copying', 'promoted', 'returned'].includes(state),
        name,
      )
      assert.equal(await source.setting(name, 'retention.ms'), RETENTION_MS, name)
      if (state === 'deleted') continue
      const owner = this.#ownerOf(topic)
      await owner.cluster.refresh(name)
      assert.deepEqual(await owner.records(name), records, name)
      assert.deepEqual(await owner.positions(name), positions, name)
    }
  }
}

export function playMove(seed: number, nodeCount: number, steps: number): Promise<void> {
  return SimPair.play(seed, nodeCount, async (pair) => {
    const model = new MoveModel(pair, seed)
    await model.run(steps).catch((cause: unknown) => {
      throw new Error(`Seed ${seed} failed after:\n${model.history.join('\n')}`, { cause })
    })
  })
}
