/**
 * Sends random requests to the registry, and compares it with a model that tracks only the acknowledged requests. It
 * checks that:
 *
 * - an id has one schema, and only an import reuses the id of a permanently deleted schema;
 * - each version resolves by its id to the same texts, references included, also after a restart and compaction;
 * - a new version is accepted if and only if it meets the compatibility level, and only in a mode that allows it.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { RegistryError } from '../errors.ts'
import { COMPATIBILITY_LEVELS } from '../rules/settings.ts'
import type { Reference } from '../store/schema-content.ts'
import { contextOf, qualify } from '../subject-names.ts'
import { MemoryRegistry, type MemoryRequest } from './memory-registry.ts'

/** An Avro record, and the records that it references. */
interface Tree {
  readonly record: { name: string; fields: { name: string; type: string; default?: number }[] }
  readonly children: Readonly<Record<string, Tree>>
}

interface Shown {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly schema: string
  readonly references?: readonly Reference[]
  readonly context?: string
  readonly deleted?: boolean
}

interface Acknowledged extends Pick<Shown, 'subject' | 'version' | 'id'> {
  readonly tree: Tree
  isDeleted: boolean
}

type Setting = 'compatibility' | 'alias' | 'normalize' | 'mode'
type Meanwhile = Pick<MemoryRequest, 'meanwhile'>

const SUBJECTS = ['a', 'b', 'c', 'd', ':.x:a', ':.x:e', ':.x:f', ':.y:e']
const SCOPES = ['', ':.x:', ':.__GLOBAL:', ...SUBJECTS]
/** A record references only records whose names come earlier. */
const RECORD_NAMES = ['Leaf', 'Branch', 'Root']

export class RegistryModel {
  /** The number of responses, by route and error kind. */
  readonly outcomes = new Map<string, number>()
  readonly #registry = new MemoryRegistry()
  readonly #random: Random
  readonly #trace: string[] = []
  #versions: Acknowledged[] = []
  readonly #settings = new Map<string, Partial<Record<Setting, unknown>>>()
  /** The most recent schema of each id, keyed by context and id. */
  readonly #ids = new Map<string, Tree>()

  constructor(seed: string) {
    this.#random = seededRandom(seed)
    this.#trace.push(`seed ${seed}`)
  }

  async run(steps: number): Promise<void> {
    try {
      for (let step = 0; step < steps; step++) {
        await this.#step(this.#oneIn(4) ? { meanwhile: () => this.#step({}) } : {})
        await this.#verify()
      }
    } catch (cause) {
      throw new Error(`The registry differs from the model after:\n${this.#trace.join('\n')}`, { cause })
    }
  }

  async #step(race: Meanwhile): Promise<void> {
    const choice = this.#random.below(20)
    if (choice < 10) return await this.#register(race)
    if (choice < 15) return await this.#delete(race)
    if (choice < 19) return await this.#configure(race)
    const compaction = { share: this.#pick([0, this.#random.float(), 1]), dropsTombstones: this.#oneIn(2) }
    this.#trace.push(`restart ${JSON.stringify(compaction)}`)
    this.#registry.restart(compaction)
  }

  async #register(race: Meanwhile): Promise<void> {
    const given = this.#pick(SUBJECTS)
    const subject = this.#resolve(given)
    const { record, references } = this.#newSchema(subject)
    const isImport = this.#mode(subject) === 'IMPORT' || this.#oneIn(30)
    const place = isImport && { id: 1 + this.#random.below(12), version: this.#random.below(4) }
    const body = { schema: JSON.stringify(record, null, this.#random.below(2)), references, ...place }
    // After a concurrent request, a reference to the latest version could resolve to a record with another name.
    const isPinned = references.every(({ version }) => version > 0)
    const request = {
      params: { subject: given },
      query: { normalize: `${this.#oneIn(4)}` },
      body,
      ...(isPinned && race),
    }
    const reply = await this.#send<Shown>('POST /subjects/:subject/versions', request)
    if (reply instanceof RegistryError && reply.kind !== 'INCOMPATIBLE_SCHEMA') return
    const children = references.map((one) => [typeOf(one), this.#referenced(one, subject).tree])
    const tree: Tree = { record, children: Object.fromEntries(children) }
    if (reply instanceof RegistryError)
      return assert.notEqual(this.#isCompatible(subject, tree), true, 'rejected a compatible schema')
    assert.equal(reply.subject, subject)
    if (place) assert.deepEqual([reply.id, reply.version], [place.id, place.version || reply.version])
    this.#acknowledge({ subject, version: reply.version, id: reply.id, tree, isDeleted: false })
  }

  #newSchema(subject: string): { record: Tree['record']; references: Reference[] } {
    const usual = this.#live(subject).at(-1)?.tree.record.name
    const name = usual === undefined || this.#oneIn(8) ? this.#pick(RECORD_NAMES) : usual
    const references = RECORD_NAMES.slice(0, RECORD_NAMES.indexOf(name)).flatMap((type) => {
      const target = this.#pick(this.#versions.filter(({ tree }) => tree.record.name === type))
      if (target === undefined) return []
      const absolute = contextOf(target.subject) === '.' ? `:.:${target.subject}` : target.subject
      const isRelative = contextOf(target.subject) === contextOf(subject) && !this.#oneIn(4)
      const version = target === this.#live(target.subject).at(-1) && this.#oneIn(3) ? -1 : target.version
      return [
        { name: this.#pick([type, `${type}.avsc`]), subject: isRelative ? absolute.split(':')[2]! : absolute, version },
      ]
    })
    const fields = ['x', 'y'].flatMap((one) =>
      this.#pick([[], [{ name: one, type: 'int' }], [{ name: one, type: 'int', default: 0 }]]),
    )
    const record = {
      name,
      type: 'record',
      fields: [...fields, ...references.map(typeOf).map((type) => ({ name: type, type }))],
    }
    return { record, references: this.#oneIn(2) ? references : references.toReversed() }
  }

  #acknowledge(added: Acknowledged): void {
    const { subject, version, id, tree } = added
    const old = this.#of(subject).find((one) => one.version === version)
    if (old !== undefined) assert.deepEqual([id, tree], [old.id, old.tree], 'overwrote a version')
    if (old?.isDeleted === false) return
    const key = `${contextOf(subject)} ${id}`
    if (this.#mode(subject) !== 'IMPORT') {
      assert.equal(this.#mode(subject), 'READWRITE')
      assert.equal(version, (this.#of(subject).at(-1)?.version ?? 0) + 1)
      assert.ok(!isAmbiguous(tree), 'accepted different records with one name')
      assert.notEqual(this.#isCompatible(subject, tree), false, 'accepted an incompatible schema')
      assert.deepEqual(tree, this.#ids.get(key) ?? tree, 'reused an id')
    }
    this.#ids.set(key, tree)
    this.#versions = [...this.#versions.filter((one) => one !== old), added]
  }

  async #delete(race: Meanwhile): Promise<void> {
    const target = this.#pick(this.#versions)
    if (target === undefined) return
    const subject = this.#resolve(target.subject)
    const isPermanent = target.isDeleted !== this.#oneIn(8)
    const route = this.#pick(['DELETE /subjects/:subject', 'DELETE /subjects/:subject/versions/:version'])
    const params = { subject: target.subject, version: this.#oneIn(4) ? 'latest' : `${target.version}` }
    const reply = await this.#send<number | number[]>(route, {
      params,
      query: { permanent: `${isPermanent}` },
      ...race,
    })
    if (reply instanceof RegistryError) return
    assert.doesNotMatch(this.#mode(subject), /READONLY/)
    const deleted = this.#of(subject).filter(({ version }) => [reply].flat().includes(version))
    assert.ok(deleted.every(({ isDeleted }) => isDeleted === isPermanent))
    if (isPermanent) this.#versions = this.#versions.filter((one) => !deleted.includes(one))
    for (const one of deleted) one.isDeleted = true
    if (isPermanent && this.#of(subject).length === 0) this.#settings.delete(subject)
  }

  async #configure(race: Meanwhile): Promise<void> {
    const subject = this.#pick(SCOPES)
    const body = this.#pick<Partial<Record<Setting, unknown>>>([
      { compatibility: this.#pick(COMPATIBILITY_LEVELS) },
      { compatibility: this.#pick(COMPATIBILITY_LEVELS), normalize: this.#oneIn(2) },
      { alias: this.#pick(['', 'e', ...SUBJECTS]) },
      { mode: this.#pick(['READWRITE', 'IMPORT', 'IMPORT', 'READONLY']) },
    ])
    const isReset = this.#oneIn(4)
    const route = `${isReset ? 'DELETE' : 'PUT'} /${'mode' in body ? 'mode' : 'config'}/:subject?`
    const reply = await this.#send(route, { params: { subject }, query: { force: 'true' }, body, ...race })
    if (reply instanceof RegistryError) return
    const { mode, ...config } = this.#settings.get(subject) ?? {}
    this.#settings.set(subject, isReset ? ('mode' in body ? config : { mode }) : { mode, ...config, ...body })
  }

  async #verify(): Promise<void> {
    const listed = await this.#get<Shown[]>('/schemas', { query: { subjectPrefix: ':*:', deleted: 'true' } })
    const isListed = (one: Acknowledged) =>
      listed.some((it) => it.subject === one.subject && it.version === one.version)
    // A schema that is registered again may replace its soft-deleted versions.
    const isReplaced = (one: Acknowledged) =>
      one.isDeleted && this.#of(one.subject).some(({ id, version }) => id === one.id && version > one.version)
    this.#versions = this.#versions.filter((one) => isListed(one) || !isReplaced(one))
    assert.deepEqual(
      listed.map(({ subject, version, id, deleted }) => `${subject} ${version} ${id} ${deleted === true}`).sort(),
      this.#versions.map(({ subject, version, id, isDeleted }) => `${subject} ${version} ${id} ${isDeleted}`).sort(),
    )
    for (const { subject, id, tree, isDeleted } of this.#versions) {
      const aliases = SUBJECTS.filter((one) => one !== subject && this.#resolve(one) === subject)
      for (const name of [subject, ...aliases]) {
        const shown = await this.#get<Shown>('/schemas/ids/:id', { params: { id: `${id}` }, query: { subject: name } })
        assert.deepEqual(await this.#fetchTree(shown, shown.context ?? '.', isDeleted), tree, `id ${id} of ${name}`)
      }
    }
  }

  /** Resolves references as a client does. Only a soft-deleted schema may reference soft-deleted versions. */
  async #fetchTree({ schema, references = [] }: Shown, context: string, isDeleted: boolean): Promise<Tree> {
    const children: Record<string, Tree> = {}
    for (const reference of references) {
      const params = { subject: qualify(reference.subject, context), version: `${reference.version}` }
      const query = { deleted: `${isDeleted}` }
      const shown = await this.#get<Shown>('/subjects/:subject/versions/:version', { params, query })
      children[typeOf(reference)] = await this.#fetchTree(shown, contextOf(params.subject), isDeleted)
    }
    return { record: JSON.parse(schema), children }
  }

  /** Returns null if an ambiguous schema, which only an import can store, makes the result indeterminate. */
  #isCompatible(subject: string, tree: Tree): boolean | null {
    const level = `${this.#inherited(subject, 'compatibility') ?? 'BACKWARD'}`
    const compared = this.#live(subject).slice(level.endsWith('TRANSITIVE') ? 0 : -1)
    if (compared.some((old) => isAmbiguous(old.tree))) return null
    return compared.every(
      (old) =>
        (!/BACKWARD|FULL/.test(level) || canRead(tree, old.tree)) &&
        (!/FORWARD|FULL/.test(level) || canRead(old.tree, tree)),
    )
  }

  #referenced({ subject, version }: Reference, from: string): Acknowledged {
    const found = this.#live(qualify(subject, contextOf(from))).findLast(
      (one) => version === -1 || one.version === version,
    )
    assert.ok(found !== undefined, 'accepted a reference to a missing version')
    return found
  }

  #of(subject: string): Acknowledged[] {
    return this.#versions.filter((one) => one.subject === subject).sort((a, b) => a.version - b.version)
  }

  #live(subject: string): Acknowledged[] {
    return this.#of(subject).filter(({ isDeleted }) => !isDeleted)
  }

  #resolve(subject: string): string {
    const alias = this.#settings.get(subject)?.alias
    return alias ? qualify(`${alias}`, contextOf(subject)) : subject
  }

  #mode(subject: string): string {
    return `${this.#inherited(subject, 'mode') ?? 'READWRITE'}`
  }

  #inherited(subject: string, setting: Setting): unknown {
    const scopes = [subject, qualify('', contextOf(subject)), ':.__GLOBAL:']
    return scopes.map((scope) => this.#settings.get(scope)?.[setting]).find((value) => value !== undefined)
  }

  async #send<T>(route: string, request: MemoryRequest): Promise<T | RegistryError> {
    const reply = await this.#registry.send<T>(route, request)
    const outcome = `${route} ${reply instanceof RegistryError ? reply.kind : 'OK'}`
    this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1)
    this.#trace.push(`${outcome} ${JSON.stringify(request)}`)
    return reply
  }

  async #get<T>(path: string, request: MemoryRequest): Promise<T> {
    const reply = await this.#registry.send<T>(`GET ${path}`, request)
    if (reply instanceof RegistryError) throw reply
    return reply
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(Math.max(1, items.length))]!
  }
}

/** Avro's rules of schema resolution, for the records of this model. */
function canRead(reader: Tree, writer: Tree): boolean {
  if (reader.record.name !== writer.record.name) return false
  return reader.record.fields.every((field) => {
    if (!writer.record.fields.some(({ name }) => name === field.name)) return 'default' in field
    return field.type === 'int' || canRead(reader.children[field.type]!, writer.children[field.type]!)
  })
}

function isAmbiguous({ children: { Leaf, Branch } }: Tree): boolean {
  const leaves = [Leaf, Branch?.children['Leaf']].flatMap((leaf) => (leaf ? JSON.stringify(leaf) : []))
  return new Set(leaves).size > 1
}

/** In Avro, the name of a reference need not be that of its type. */
function typeOf({ name }: Reference): string {
  return name.replace('.avsc', '')
}
