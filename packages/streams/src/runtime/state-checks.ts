/** Compares a topology with what its application has stored, and throws if a start would lose or misread state. Pure. */
import type { RepartitionReader, StateDescriptor, StoreDefinition, Topology } from '../topology.ts'
import type { Catalog, CatalogEntry, StateEntry } from './catalog.ts'
import { StreamsError } from './errors.ts'

/** The stores of these operators hold only the watermarks of a repartition topic, so they cannot become stale. */
const WATERMARK_KINDS = ['repartition', 'stream-table join']

interface Stored {
  readonly catalog: Catalog
  /** The topics that exist. */
  readonly topics: ReadonlyMap<string, { readonly topicId: string }>
  readonly clusterId: string | null
}

/** A change that can lose data unless the user has taken a precaution. Listing its name in `retiredState` confirms it. */
interface Risk {
  readonly name: string
  readonly change: string
  readonly advice: string
}

interface Confirmations {
  readonly retiredState?: readonly string[] | undefined
  readonly acceptStaleState?: readonly string[] | undefined
}

export function resetAdvice(applicationId: string, state?: string): string {
  return state === undefined
    ? `reprocess all input after "ottla streams reset ${applicationId}"`
    : `discard this state store with "ottla streams reset ${applicationId} --state ${state}"`
}

export function checkStates({ applicationId, stores }: Topology, stored: Stored): void {
  for (const store of stores) {
    const entry = stored.catalog.get(store.changelogTopic)
    if (entry?.type === 'state') checkState(store, { ...stored, entry, applicationId })
  }
}

/**
 * Throws if the topology cannot continue the work of the topology that ran last, unless the settings confirm the change. A name confirms all
 * of its risks at once, so one error must describe them all. Renames are detected only among the given existing `topics`.
 */
export function checkTakeover(
  topology: Topology,
  { catalog, topics = new Map() }: { catalog: Catalog; topics?: Stored['topics'] },
  settings: Confirmations,
): void {
  const risks = [
    ...possibleRenames(topology, { catalog, topics }),
    ...changedRepartitions(topology, catalog),
    ...changedPartitionings(topology, catalog),
  ]
  const unconfirmed = risks.filter(({ name }) => !settings.retiredState?.includes(name))
  if (unconfirmed.length > 0) {
    const groups = Map.groupBy(unconfirmed, ({ advice }) => advice)
    const texts = Array.from(groups, ([advice, group]) => [...group.map(({ change }) => change), advice].join('. '))
    const names = Array.from(new Set(risks.map(({ name }) => `'${name}'`))).join(', ')
    const text = `${texts.join('. ')}. Undo the change, or confirm it by starting once with retiredState: [${names}]`
    throw new StreamsError('incompatible-state', text)
  }
  checkStaleStates(topology, catalog, settings)
}

function possibleRenames({ stores }: Topology, { catalog, topics }: Pick<Stored, 'catalog' | 'topics'>): Risk[] {
  const added = stores.find(({ changelogTopic }) => !catalog.has(changelogTopic))
  if (added === undefined) return []
  return Array.from(catalog).flatMap(([topic, entry]) => {
    if (entry.type !== 'state' || !topics.has(topic)) return []
    if (stores.some(({ changelogTopic }) => changelogTopic === topic)) return []
    const change = `The topology adds the empty state store "${added.name}", and no longer uses the existing state store "${entry.name}"`
    return { name: entry.name, change, advice: 'If this is a rename, keep the old name' }
  })
}

/**
 * Unprocessed records remain in a repartition topic after their input offsets are committed. They have had their effects before the topic,
 * and must still have those after it. So every change that may move an effect across the topic needs a confirmation.
 */
function changedRepartitions(topology: Topology, catalog: Catalog): Risk[] {
  const advice =
    'Unprocessed records could be lost or processed twice, so pause the producers, let the previous version process all records, and ' +
    'resume the producers after the deployment. Windows and timers before a repartition emit records without input, so also wait until ' +
    "they have finished. Alternatively, stop all instances and run the previous version with until: 'end', which fires the timers early " +
    'and closes all windows, so that later records for those windows are late. The stored state remains valid only if every key stays in ' +
    'its partition'
  return Array.from(catalog).flatMap(([topic, entry]) => {
    if (entry.type !== 'repartition' || entry.reader === undefined) return []
    const after = topology.repartitionReaders.get(topic)
    if (after === undefined ? canDiscard(entry.reader, topology) : !mayMove(entry.reader, after)) return []
    const change = after === undefined ? 'no longer reads' : 'has different operators before and after'
    return { name: entry.reader.name, change: `The topology ${change} the topic "${topic}"`, advice }
  })
}

/** Whether one side of a repartition topic loses an effect while the other side gains one, which may be the same effect with a new name. */
function mayMove(before: RepartitionReader, after: RepartitionReader): boolean {
  return (
    (exceeds(before.feeds, after.feeds) && exceeds(after.bypasses, before.bypasses)) ||
    (exceeds(before.bypasses, after.bypasses) && exceeds(after.feeds, before.feeds))
  )
}

/** Whether all effects of a removed repartition topic are removed with it, and nothing is added that could replace them. */
function canDiscard({ feeds, bypasses }: RepartitionReader, { effects }: Topology): boolean {
  return !exceeds(effects, bypasses) && !feeds.some((effect) => effects.includes(effect))
}

/** Whether an effect occurs more often in the first list than in the second. */
function exceeds(first: readonly string[], second: readonly string[]): boolean {
  const count = (list: readonly string[], effect: string): number => list.filter((one) => one === effect).length
  return first.some((effect) => count(first, effect) > count(second, effect))
}

/** Keys may now reach tasks that do not have their state. Only the user knows whether the keys keep their partitions. */
function changedPartitionings({ applicationId, stores }: Topology, catalog: Catalog): Risk[] {
  const advice =
    'A key could reach a task that does not have its state, unless every key keeps its type and bytes, and the producers use the murmur2 ' +
    `partitioner. If that is not the case, ${resetAdvice(applicationId)}`
  return stores.flatMap(({ name, changelogTopic, descriptor }) => {
    const entry = catalog.get(changelogTopic)
    const stored = entry?.type === 'state' ? entry.descriptor.partitioning : undefined
    if (stored === undefined || stored === descriptor.partitioning) return []
    const change = `The state store "${name}" was partitioned by ${stored}, but is now partitioned by ${descriptor.partitioning}`
    return { name, change, advice }
  })
}

/**
 * Throws if the topology uses stale state, which has missed records that another topology processed, unless `acceptStaleState` lists it.
 */
function checkStaleStates(
  { applicationId, stores }: Topology,
  catalog: Catalog,
  { acceptStaleState = [] }: Confirmations,
): void {
  const stale = stores.flatMap(({ name, changelogTopic }) => {
    const entry = catalog.get(changelogTopic)
    return entry?.type === 'state' && entry.status === 'stale' && !acceptStaleState.includes(name) ? [name] : []
  })
  if (stale.length === 0) return
  const names = stale.map((name) => `'${name}'`).join(', ')
  const text =
    `The state store "${stale[0]}" is stale, because records were processed while it was not part of the topology. Either ` +
    `${resetAdvice(applicationId)}, or ${resetAdvice(applicationId, stale[0])}, or resume it with acceptStaleState: [${names}]`
  throw new StreamsError('stale-state', text)
}

/** Returns the catalog entries whose status, partitioning or reader changes when this topology begins to process records. */
export function statusChanges({ stores, repartitionReaders }: Topology, catalog: Catalog): Map<string, CatalogEntry> {
  const changes = new Map<string, CatalogEntry>()
  for (const [topic, entry] of catalog) {
    const reader = repartitionReaders.get(topic)
    if (entry.type === 'repartition' && JSON.stringify(entry.reader) !== JSON.stringify(reader))
      changes.set(topic, { type: 'repartition', ...(reader && { reader }) })
    if (entry.type !== 'state' || WATERMARK_KINDS.includes(entry.descriptor.kind)) continue
    const descriptor = stores.find(({ changelogTopic }) => changelogTopic === topic)?.descriptor
    if (descriptor === undefined) {
      if (entry.status === 'active') changes.set(topic, { ...entry, status: 'stale' })
    } else if (entry.status !== 'active' || entry.descriptor.partitioning !== descriptor.partitioning) {
      changes.set(topic, { ...entry, descriptor, status: 'active' })
    }
  }
  return changes
}

/** Throws if a partition count has changed, because keys would then hash to partitions that do not have their state. */
export function checkPartitionCounts(
  { applicationId }: Topology,
  { needed, existing }: Record<'needed' | 'existing', ReadonlyMap<string, number>>,
): void {
  for (const [topic, count] of needed) {
    if ((existing.get(topic) ?? count) === count) continue
    const text =
      `The internal topic "${topic}" has ${existing.get(topic)} partitions, but its inputs require ${count}. ` +
      `State cannot move between partitions: ${resetAdvice(applicationId)}`
    throw new StreamsError('invalid-topic', text)
  }
}

function checkState(
  { name, changelogTopic, descriptor }: StoreDefinition,
  { entry, topics, clusterId, applicationId }: Stored & { entry: StateEntry; applicationId: string },
): void {
  const advice = resetAdvice(applicationId, name)
  const topic = topics.get(changelogTopic)
  if (topic === undefined || (entry.clusterId === clusterId && entry.topicId !== topic.topicId)) {
    const text = `The state store "${name}" is lost, because its changelog "${changelogTopic}" was deleted`
    throw new StreamsError('lost-state', `${text}. Either ${resetAdvice(applicationId)}, or ${advice}`)
  }
  for (const field of ['kind', 'window', 'format'] satisfies (keyof StateDescriptor)[]) {
    if (entry.descriptor[field] === descriptor[field]) continue
    const change = `was stored with the ${field} "${entry.descriptor[field]}", but the topology has "${descriptor[field]}"`
    // Resetting only the state keeps its repartition topic, whose unprocessed records another kind of operator could misread.
    const reset = field === 'kind' ? resetAdvice(applicationId) : advice
    const text = `The state store "${name}" ${change}. Undo the change, use a new name, or ${reset}`
    throw new StreamsError('incompatible-state', text)
  }
}
