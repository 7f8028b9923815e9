/**
 * Adds the nodes of streams to the graph: sources, stateless operators, repartitioning, `process`, and sinks. It is
 * untyped.
 */
import { getOrInsert, isBytes } from '@ottla/base'
import { type Format, formats, rejectSchema } from '@ottla/client'
import type { RecordHeader } from '@ottla/protocol/records'
import { decodeValue, encodeValue, isPlainObject } from '../encoding/values.ts'
import { Attempts, Failure, type FailureOptions } from '../operators/attempts.ts'
import type { Item, Receiver } from '../operators/item.ts'
import { changed, fanOut, isPromise, mergeInputs, NOWHERE, relay, type Scope } from '../operators/operator.ts'
import { decodeState, Process, type ProcessOptions } from '../operators/process.ts'
import {
  type AnyTopic,
  branching,
  type CallingOptions,
  calling,
  type Handler,
  idOfKey,
  sink,
  synchronous,
} from '../operators/stateless.ts'
import { UnorderedCalls } from '../operators/unordered-calls.ts'
import type { InputOptions } from '../task/input.ts'
import { encodeKey, isSameKeyFormat, type KeyFormat } from '../task/key-formats.ts'
import { RepartitionInput, repartitionWriter } from '../task/repartition.ts'
import { SourceInput, type SourceOptions } from '../task/source-input.ts'
import { type StoreDefinition, UNORDERED_KIND } from '../topology.ts'
import {
  type Flow,
  type Graph,
  type GraphAnalysis,
  type Node,
  type OperatorNode,
  type Partitioning,
  type Port,
  parentsOf,
  reachable,
} from './graph.ts'
import {
  checkedConcurrency,
  checkedFunction,
  checkedPolicy,
  checkOptions,
  HANDLER_OPTIONS,
  ttlMsOf,
} from './options.ts'
import { type QueriedState, serveRows } from './queries.ts'

export type Partitioned = Flow & { readonly partitioning: Partitioning }

type Single = Omit<OperatorNode, 'parents' | 'create'> & {
  create(scope: Scope, next: Receiver, analysis: GraphAnalysis): Receiver
}

/** Appends an operator with one input and one output, which keeps the key. */
export function append<F extends Flow>(flow: F, { create, ...node }: Single): F {
  const port = flow.graph.add({
    ...node,
    parents: [flow.port],
    create: (scope, [next], analysis) => [create(scope, next!, analysis)],
  })
  return { ...flow, port }
}

/** Returns the flow for another output of the same node. */
export function output<F extends Flow>(flow: F, index: number): F {
  return { ...flow, port: { node: flow.port.node, index } }
}

/** Adds a source node, whose second output emits the undecodable records. */
export function source(
  graph: Graph,
  typed: AnyTopic,
  options: Pick<SourceOptions, 'timeOf' | 'keepsTombstones'>,
): Partitioned {
  const { name: topic } = typed
  const port = graph.add({
    label: 'source',
    outputs: ['', 'undecodable'],
    reads: topic,
    isInternal: false,
    failedIndex: 1,
    extractsTime: options.timeOf !== undefined,
    createInput(scope, [next, undecodable], analysis) {
      const input = inputOptions({ topic, next: next!, facts: analysis })
      return new SourceInput(scope, {
        ...input,
        ...options,
        typed,
        copartitioning: analysis.copartitioning,
        keyFormats: analysis.assumedKeyFormats(topic),
        undecodable: undecodable!,
      })
    },
  })
  const format = typed.formats.key
  return {
    graph,
    port,
    partitioning: { keyFormat: format === formats.text ? null : { topic, format }, sources: [topic] },
  }
}

function inputOptions({ topic, next, facts }: { topic: string; next: Receiver; facts: GraphAnalysis }): InputOptions {
  return { topic, next, usesTime: facts.usesTime(topic), feedsTable: facts.feedsTable(topic) }
}

/** How each operator applies its handler's result. */
const DELIVERIES = {
  map: (next, item, result) => next.push(changed(item, item.key, result ?? null)),
  filter: (next, item, result) => void (result && next.push(item)),
  flatMap(next, item, result) {
    // A string is iterable, but emitting its characters is never intended.
    if (typeof result !== 'object' || result === null || !(Symbol.iterator in result)) {
      throw new TypeError(
        `The callback of flatMap() must return an array or another iterable, not a value of type ${typeof result}`,
      )
    }
    for (const value of result as Iterable<unknown>) next.push(changed(item, item.key, value ?? null))
  },
  forEach: (next, item) => next.push(item),
} satisfies Record<string, (next: Receiver, item: Item, result: unknown) => void>

/** Adds a handler, whose second output emits the records that have failed. */
export function handled(
  flow: Flow,
  {
    label,
    handler,
    options = {},
  }: {
    label: keyof typeof DELIVERIES
    handler: unknown
    options: (FailureOptions & { concurrency?: number; unordered?: string }) | undefined
  },
): Flow {
  checkOptions(`${label}()`, options, [...HANDLER_OPTIONS, 'unordered'])
  const handle = checkedFunction(handler, `The argument of ${label}()`)
  const [concurrency, deliver] = [checkedConcurrency(options.concurrency), DELIVERIES[label]]
  const policy = checkedPolicy(options)
  const invoke = (item: Item): unknown => handle(item.value, item)
  const attempt = label === 'flatMap' ? (item: Item) => iterated(invoke(item)) : invoke
  const store = options.unordered === undefined ? undefined : storeOfCalls(flow, options.unordered)
  const port = flow.graph.add({
    label,
    outputs: ['', 'failed'],
    parents: [flow.port],
    needsSingleEvents: concurrency > 1 || isAsyncFunction(handle),
    ...(store === undefined ? {} : { store, drainsAtBarrier: true }),
    create(scope, [next, failed]) {
      const attempts = new Attempts(scope, { name: label, policy, failed: failed! })
      const hasPolicy = policy.retries > 0 || policy.timeoutMs !== null || failed !== NOWHERE
      const calls: CallingOptions<unknown> = {
        concurrency,
        idOf: idOfKey,
        call: hasPolicy ? (item) => attempts.run(item, attempt) : invoke,
        deliver: (item, result) =>
          hasPolicy && result instanceof Failure ? attempts.divert(result) : deliver(next!, item, result),
        next: failed === NOWHERE ? next! : fanOut([next!, failed!]),
      }
      if (store === undefined) return [calling(scope, calls)]
      const divert = failed === NOWHERE ? null : (failure: Failure) => attempts.divert(failure)
      return [new UnorderedCalls(scope, { ...calls, store, divert })]
    },
  })
  return { ...flow, port }
}

/** A generator runs only when it is iterated, which must be a part of the attempt for its errors to be retried. */
function iterated(result: unknown): unknown {
  if (isPromise(result)) return result.then(iterated)
  const isLazy = typeof result === 'object' && result !== null && Symbol.iterator in result && !Array.isArray(result)
  return isLazy ? Array.from(result as Iterable<unknown>) : result
}

function storeOfCalls({ graph }: Flow, name: unknown): StoreDefinition {
  if (typeof name === 'string') return graph.store(name, { kind: UNORDERED_KIND })
  throw new TypeError(`The option "unordered" takes a name for the state of the calls in flight, such as 'lookups'`)
}

function isAsyncFunction(handler: unknown): boolean {
  return Object.prototype.toString.call(handler) === '[object AsyncFunction]'
}

export function rekeyed(flow: Flow, keyOf: unknown, of: string): Flow {
  const select = checkedFunction(keyOf, `The key function of ${of}`)
  const create = (_scope: Scope, next: Receiver): Receiver =>
    relay(next, (item) => next.push(changed(item, synchronous(select(item.value, item), of) ?? null, item.value)))
  return { ...append(flow, { label: 'keyBy', create }), partitioning: null }
}

export function withHeaders(flow: Flow, headers: unknown): Flow {
  const headersOf = typeof headers === 'function' ? headers : () => headers
  const create = (_scope: Scope, next: Receiver): Receiver =>
    relay(next, (item) => {
      const changes = synchronous(headersOf(item.value, item), 'setHeaders()')
      next.push({ ...item, headers: changedHeaders(item.headers, changes) })
    })
  if (typeof headers !== 'function') changedHeaders([], headers)
  return append(flow, { label: 'setHeaders', create })
}

function changedHeaders(headers: readonly RecordHeader[], changes: unknown): RecordHeader[] {
  if (!isPlainObject(changes))
    throw new TypeError('setHeaders() needs an object whose properties are the names of headers')
  const added = Object.entries(changes).flatMap(([key, value]) => {
    if (value === null || value === undefined) return []
    if (typeof value === 'string' || isBytes(value)) return { key, value: Buffer.from(value as Uint8Array) }
    throw new TypeError(`The header "${key}" must be a string, bytes or null, not a value of type ${typeof value}`)
  })
  return [...headers.filter(({ key }) => !Object.hasOwn(changes, key) || changes[key] === undefined), ...added]
}

/** Returns a flow for each predicate, and a last flow for the records that match no predicate. */
export function branched(flow: Flow, predicates: Readonly<Record<string, unknown>>): [string, Flow][] {
  if (Object.hasOwn(predicates, 'rest')) throw new TypeError('The branch name "rest" is reserved: choose another name')
  const tests = Object.entries(predicates).map(
    ([name, test]) => checkedFunction(test, `The branch "${name}"`) as Handler,
  )
  const outputs = [...Object.keys(predicates), 'rest']
  const port = flow.graph.add({
    label: 'branch',
    outputs,
    parents: [flow.port],
    create: (_, all) => [branching(tests, all)],
  })
  return outputs.map((name, index) => [name, output({ ...flow, port }, index)])
}

export function merged(flows: readonly [Flow, ...Flow[]]): Flow {
  const [{ graph, partitioning: first }] = flows
  const port = graph.add({
    label: 'merge',
    parents: flows.map((flow) => flow.port),
    create: (scope, [next]) =>
      mergeInputs(
        flows.map(() => (item: Item) => next!.push(item)),
        { scope, next: next! },
      ),
  })
  if (first === null || !flows.every((flow) => hasKeyFormat(flow, first.keyFormat)))
    return { graph, port, partitioning: null }
  const sources = Array.from(new Set(flows.flatMap((flow) => flow.partitioning!.sources)))
  return { graph, port, partitioning: { keyFormat: first.keyFormat, sources } }
}

function hasKeyFormat({ partitioning }: Flow, keyFormat: KeyFormat): boolean {
  return partitioning !== null && isSameKeyFormat(partitioning.keyFormat, keyFormat)
}

/**
 * Returns the flow if it is co-partitioned with `target`, and otherwise null. Two custom key formats cannot be
 * compared, so they count as equal only if both flows come directly from source topics, which check each key.
 */
export function partitionedLike(flow: Flow, target: Flow): Partitioned | null {
  if (target.partitioning === null) return null
  const { keyFormat } = target.partitioning
  const canCheck = [flow, target].every((one) => one.partitioning?.keyFormat && !hasPassedRepartition(one))
  return canCheck || hasKeyFormat(flow, keyFormat) ? assumingKeyFormat(flow, keyFormat) : null
}

/**
 * Makes the source topics of a partitioned flow check their keys. Text and raw bytes need no check, because decoding
 * loses nothing.
 */
function assumingKeyFormat(flow: Flow, keyFormat: KeyFormat): Partitioned {
  const { sources } = flow.partitioning!
  if (keyFormat !== null && !(keyFormat.format === formats.bytes && hasKeyFormat(flow, keyFormat))) {
    for (const topic of sources) getOrInsert(flow.graph.assumedKeyFormats, topic, () => new Set()).add(keyFormat)
  }
  return { ...flow, partitioning: { keyFormat, sources } }
}

/** Whether a repartition topic has chosen the partitions of the flow's keys. */
export function hasPassedRepartition(flow: Flow): boolean {
  return upstreamOf(flow).some((node) => 'reads' in node && node.isInternal && node.keepsPartition !== true)
}

/** Makes the source topics of flows that meet in an operator check that equal keys are in the same partition. */
export function checkCopartitioned(flows: readonly [Flow, ...Flow[]]): readonly string[] {
  const topics = Array.from(new Set(flows.flatMap(({ partitioning }) => partitioning!.sources)))
  flows[0].graph.copartitioned.push({ topics, hasRepartition: flows.some(hasPassedRepartition) })
  return topics
}

/** The node of a flow, and the nodes before it in its sub-topology. */
function upstreamOf({ port }: Flow): Node[] {
  return reachable([port.node], parentsOf)
}

/** Sends a flow through the repartition topic of `name`. `store` must be a store of the reading sub-topology. */
export function repartitioned(
  { graph, port: parent }: Flow,
  options: { name: string; store?: string; keyFormat: KeyFormat; keepsPartition?: boolean },
): Partitioned {
  const { name, store = name, keyFormat, keepsPartition = false } = options
  const topic = graph.internalTopic(name, 'repartition')
  const parents: Port[] = [parent]
  graph.add({
    label: 'repartition',
    parents,
    writes: topic,
    relayFailures: (port) => void parents.push(port),
    create(scope, _outputs, analysis) {
      const [records, failures] = repartitionWriter(scope, {
        topic,
        keyFormat,
        keepsPartition,
        sendsTime: analysis.usesTime(topic),
        packsEvents: analysis.allowsPacks(topic),
        divertsFailures: analysis.divertsFailures(topic),
      })
      return parents.map((port) => (port === parent ? records : failures))
    },
  })
  const port = graph.add({
    label: 'source',
    outputs: ['', 'failed'],
    failedIndex: 1,
    reads: topic,
    isInternal: true,
    owner: store,
    keepsPartition,
    createInput(scope, [next, failed], facts) {
      const channelCount = Math.max(
        ...facts.inputsBefore(topic).map((input) => scope.context.partitionCounts.get(input)!),
      )
      return new RepartitionInput(scope, {
        ...inputOptions({ topic, next: next!, facts }),
        store,
        channelCount,
        keepsPartition,
        failed: failed!,
        mayGainChannels: facts.usesTime(topic) && facts.mayGainChannels(topic),
      })
    },
  })
  return { graph, port, partitioning: { keyFormat, sources: [] } }
}

/** Ensures that all records with the same key reach the same task of the operator `name`. */
export function byKey(flow: Flow, name: string): Partitioned {
  if (flow.partitioning === null) return repartitioned(flow, { name, keyFormat: null })
  checkCopartitioned([flow])
  return assumingKeyFormat(flow, flow.partitioning.keyFormat)
}

/**
 * Adds to the descriptor of a store how its inputs are partitioned, so that a later version cannot move keys away from
 * their state.
 */
export function placed(store: StoreDefinition, ...inputs: [Flow, ...Flow[]]): StoreDefinition {
  const writer = inputs.some(hasPassedRepartition) ? 'a repartition' : 'the producers of its input'
  const { keyFormat } = inputs[0].partitioning!
  const format = keyFormat === null ? 'the default key format' : 'the key format of a topic'
  const described = { ...store, descriptor: { ...store.descriptor, partitioning: `${writer}, with ${format}` } }
  return keyFormat === null
    ? described
    : { ...described, keyFormat: { topic: keyFormat.topic, encode: (key) => encodeKey(key, keyFormat) } }
}

export function explicitlyRepartitioned(flow: Flow, name: string): Flow {
  const store = flow.graph.store(name, { kind: 'repartition' })
  const moved = repartitioned(flow, { name, keyFormat: flow.partitioning?.keyFormat ?? null })
  return append(moved, { label: name, store, create: (_scope, next) => next })
}

export function processed(
  flow: Flow,
  name: string,
  handlers: ProcessOptions<unknown, unknown, unknown, unknown>,
): Flow & { readonly state: QueriedState } {
  checkOptions('process()', handlers, ['state', 'version', 'ttl', 'onRecord', 'onTimer', ...HANDLER_OPTIONS])
  const store = flow.graph.store(name, { kind: 'process', format: describeState(handlers) }, serveRows)
  checkedFunction(handlers.onRecord, `onRecord of "${name}"`)
  rejectSchema('state', handlers.state)
  const format: Format<unknown> = handlers.state ?? {
    encode: encodeValue,
    decode: (bytes) => decodeValue(bytes.toString()),
  }
  const concurrency = checkedConcurrency(handlers.concurrency)
  const [policy, ttlMs] = [checkedPolicy(handlers), ttlMsOf(handlers)]
  const keyed = byKey(flow, name)
  const port = flow.graph.add({
    label: `process ${name}`,
    outputs: ['', 'failed'],
    failedIndex: 1,
    parents: [keyed.port],
    store: placed(store, keyed),
    usesTime: true,
    isDelaying: handlers.onTimer !== undefined,
    needsSingleEvents: true,
    drainsAtBarrier: true,
    create: (scope, [next, failed]) => [
      new Process(scope, { name, store, handlers, format, concurrency, policy, ttlMs, next: next!, failed: failed! }),
    ],
  })
  const view = (stored: unknown): unknown => decodeState(format, stored)
  return { ...keyed, port, state: { store: name, view, keyFormat: keyed.partitioning.keyFormat } }
}

function describeState({ state, version }: ProcessOptions<unknown, unknown, unknown, unknown>): string {
  const format = state === undefined ? 'json' : state === formats.text ? 'text' : 'custom'
  return version === undefined ? format : `${format}, version ${version}`
}

/** Adds a sink, whose only output emits the records that it rejects. */
export function sunk(flow: Flow, topic: AnyTopic): Flow {
  const isStateful = upstreamOf(flow).some((node) => ('parents' in node ? node.store !== undefined : node.isInternal))
  const create = (scope: Scope, failed: Receiver): Receiver =>
    sink(scope, { topic, hasCanonicalKeys: isStateful, failed })
  return { ...append(flow, { label: 'sink', outputs: ['failed'], writes: topic.name, create }), step: undefined }
}
