/** Reads the tables of docs/reference/permissions.md, and derives the users with which a test tries each request. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import type { Acl } from '@ottla/protocol'

type Permission = Pick<Acl, 'operation' | 'resourceType' | 'resourceName'>

export interface Trial {
  /** What the user has or lacks. */
  readonly title: string
  readonly user: string
  readonly isAllowed: boolean
}

export interface PermissionRow {
  /** The API or the route. */
  readonly name: string
  /** The words after the name, such as "of a follower". */
  readonly variant: string
  readonly isFiltered: boolean
  /** The denied users come first, so that an allowed deletion shows that theirs had no effect. */
  readonly trials: readonly Trial[]
}

/** The resources that the tests must use for the table's words. Any other resource is a topic, named in backticks. */
const RESOURCES: Readonly<Record<string, readonly [Acl['resourceType'], string]>> = {
  'the cluster': ['cluster', 'kafka-cluster'],
  'the topic': ['topic', 't'],
  'any topic': ['topic', '*'],
  'the group': ['group', 'g'],
  'the transactional id': ['transactionalId', 'x'],
  'the target topic': ['topic', 'target'],
  "the resend's group": ['group', 't.resent-to.target'],
  "the resend's transactional id": ['transactionalId', 't.resent-to.target'],
  'the owner': ['user', 'User:admin'],
  'the token': ['delegationToken', '*'],
  "the queue's topic": ['topic', 'q'],
  "the queue's group": ['group', 'q'],
  'the dead-letter topic': ['topic', 'dlq.q'],
  '`QUEUE.control`': ['topic', 'q.control'],
  'the group `QUEUE.retry-dead`': ['group', 'q.retry-dead'],
  'the transactional id `QUEUE.retry-dead`': ['transactionalId', 'q.retry-dead'],
}
const EVERYTHING = [...new Set(Object.values(RESOURCES).map(([type]) => type))].map((resourceType): Permission => {
  return { operation: 'all', resourceType, resourceName: resourceType === 'cluster' ? 'kafka-cluster' : '*' }
})
const IMPLIED_BY: Partial<Record<Acl['operation'], readonly Acl['operation'][]>> = {
  describe: ['read', 'write', 'delete', 'alter'],
  describeConfigs: ['alterConfigs'],
}

export class PermissionTable {
  readonly rows: PermissionRow[] = []
  /** The ACLs of all users. */
  readonly acls: Acl[] = []
  /** By the title of their trials. */
  readonly #users = new Map<string, string>()

  constructor(heading: string) {
    const page = readFileSync(new URL('../../docs/reference/permissions.md', import.meta.url), 'utf8')
    const section = page.split(/^## /m).find((text) => text.startsWith(heading))!
    for (const [, names, variant, filtered, needs] of section.matchAll(
      /^\| (`[^|]+`) ?([^|`]*) \| (filtered by )?(.+) \|/gm,
    )) {
      const trials = this.#trialsOf(needs!.split('; or ').map(permissionsIn))
      for (const name of names!.replaceAll('`', '').split(', '))
        this.rows.push({ name, variant: variant!, isFiltered: filtered !== undefined, trials })
    }
  }

  /** The settings of a broker with these users and the super user `admin`. Each password equals its user's name. */
  get brokerSettings(): Record<string, string> {
    const passwords = ['admin', ...this.#users.values()].map((user) => `user_${user}="${user}"`).join(' ')
    return {
      'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.plaintext.plain.sasl.jaas.config': `a.PlainLoginModule required ${passwords};`,
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
    }
  }

  assertLists(served: readonly string[]): void {
    const listed = new Set(this.rows.map(({ name }) => name))
    assert.deepEqual([...listed.symmetricDifference(new Set(served))], [], 'Update docs/reference/permissions.md')
  }

  /**
   * A denied user lacks one permission of each alternative, and has all others. Every weaker set is a part of such a
   * user's.
   */
  #trialsOf(alternatives: readonly Permission[][]): Trial[] {
    const gaps = alternatives.reduce<Permission[][]>(
      (sets, needs) => sets.flatMap((set) => needs.map((need) => [...set, need])),
      [[]],
    )
    return [...gaps.map((gap) => this.#trial(gap, false)), ...alternatives.map((needs) => this.#trial(needs, true))]
  }

  #trial(permissions: readonly Permission[], isAllowed: boolean): Trial {
    const title = `${isAllowed ? 'with only' : 'without'} [${permissions.map((one) => Object.values(one).join(' '))}]`
    if (!this.#users.has(title)) {
      const user = `u${this.#users.size}`
      this.#users.set(title, user)
      const entry = { principal: `User:${user}`, host: '*', patternType: 'literal' } as const
      for (const one of isAllowed ? permissions : EVERYTHING) this.acls.push({ ...entry, ...one, permission: 'allow' })
      for (const one of isAllowed ? [] : permissions) {
        for (const operation of [one.operation, ...(IMPLIED_BY[one.operation] ?? [])])
          this.acls.push({ ...entry, ...one, operation, permission: 'deny' })
      }
    }
    return { title, user: this.#users.get(title)!, isAllowed }
  }
}

/** Parses "Read and Write on the topic, Read on the group". */
function permissionsIn(text: string): Permission[] {
  if (text === 'none') return []
  return text.split(', ').flatMap((part) => {
    const [operations, resource] = part.split(' on ') as [string, string]
    const [resourceType, resourceName] = RESOURCES[resource] ?? ['topic', /^`(.+)`$/.exec(resource)![1]!]
    return operations.split(' and ').map((name) => {
      return { operation: (name[0]!.toLowerCase() + name.slice(1)) as Acl['operation'], resourceType, resourceName }
    })
  })
}
