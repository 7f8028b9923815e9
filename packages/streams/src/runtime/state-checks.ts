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
  readonly retiredState?: readonly string[]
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
  const { catalog, topics, retiredState = [] } = stored
  for (const store of stores) {
    const entry = catalog.get(store.changelogTopic)
    if (entry?.type === 'state') checkState(store, { ...stored, entry, applicationId })
  }
  const added = stores.find(({ changelogTopic }) => !catalog.has(changelogTopic))
  if (added === undefined) return
  for (const [topic, entry] of catalog) {
    if (entry.type !== 'state' || !topics.has(topic) || retiredState.includes(entry.name)) continue
    if (stores.some(({ changelogTopic }) => changelogTopic === topic)) continue
    const text =
      `The topology adds the empty state store "${added.name}", and no longer uses the existing state store "${entry.name}". ` +
      `If this is a rename, keep the old name. Otherwise start with retiredState: ['${entry.name}']`
    throw new StreamsError('incompatible-state', text)
  }
}

/** Throws if the topology cannot continue the work of the topology that ran last, unless the settings confirm the change. */
export function checkTakeover(topology: Topology, catalog: Catalog, settings: Confirmations): void {
  checkRepartitions(topology, catalog, settings)
  checkPartitioning(topology, catalog, settings)
  checkStaleStates(topology, catalog, settings)
}

/**
 * Unprocessed records remain in a repartition topic after their input offsets are committed. They have had their effects before the topic,
 * and must still have those after it. So every change that may move an effect across the topic needs a confirmation.
 */
function checkRepartitions(topology: Topology, catalog: Catalog, { retiredState = [] }: Confirmations): void {
  const unsafe = Array.from(catalog).flatMap(([topic, entry]) => {
    if (entry.type !== 'repartition' || entry.reader === undefined) return []
    const { name } = entry.reader
    const after = topology.repartitionReaders.get(topic)
    const isSafe = after === undefined ? canDiscard(entry.reader, topology) : !mayMove(entry.reader, after)
    if (isSafe || retiredState.includes(name)) return []
    const change = after === undefined ? 'no longer reads' : 'has different operators before and after'
    return { name, change: `${change} the topic "${topic}"` }
  })
  if (unsafe.length === 0) return
  const names = Array.from(new Set(unsafe.map(({ name }) => `'${name}'`))).join(', ')
  const text =
    `The topology ${unsafe.map(({ change }) => change).join(', and ')}, so unprocessed records could be lost or processed twice. ` +
    'Undo the change, or pause the producers until the previous version has processed all records, and start once with ' +
    `retiredState: [${names}]. The stored state remains valid only if every key stays in its partition`
  throw new StreamsError('incompatible-state', text)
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

/** Throws if keys may now reach tasks that do not have their state. Only the user knows whether the keys keep their partitions. */
function checkPartitioning(
  { applicationId, stores }: Topology,
  catalog: Catalog,
  { retiredState = [] }: Confirmations,
): void {
  for (const { name, changelogTopic, descriptor } of stores) {
    const entry = catalog.get(changelogTopic)
    const stored = entry?.type === 'state' ? entry.descriptor.partitioning : undefined
    if (stored === undefined || stored === descriptor.partitioning || retiredState.includes(name)) continue
    const text =
      `The state store "${name}" was partitioned by ${stored}, but is now partitioned by ${descriptor.partitioning}, so a key could reach a ` +
      `task that does not have its state. Undo the change, or ${resetAdvice(applicationId)}. If every key keeps its type and bytes, and the ` +
      `producers use the murmur2 partitioner, start once with retiredState: ['${name}'] to keep the state`
    throw new StreamsError('incompatible-state', text)
  }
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
    throw new StreamsError(
      'incompatible-state',
      `The state store "${name}" ${change}. Undo the change, use a new name, or ${advice}`,
    )
  }
}
