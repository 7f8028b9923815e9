/**
 * The graph that the DSL builds: a node for each operator, which instantiates the operator for a task, and the named
 * stores.
 */
import { END, keyOf, TIME_LENGTH } from '../encoding/keys.ts'
import { decodeValue, detachValue, encodeValue } from '../encoding/values.ts'
import type { Receiver } from '../operators/item.ts'
import type { JoinKeys } from '../operators/join-keys.ts'
import type { Scope, TimeOptions } from '../operators/operator.ts'
import type { Copartitioned, Copartitioning } from '../task/copartitioning.ts'
import type { Input } from '../task/input.ts'
import type { KeyFormat, TopicKeyFormat } from '../task/key-formats.ts'
import type { GlobalTableDefinition, StateDescriptor, StoreDefinition } from '../topology.ts'

const NAME = /^[a-zA-Z0-9][a-zA-Z0-9._-]{0,99}$/

/** One output of a node. */
export interface Port {
  readonly node: Node
  readonly index: number
}

interface Described {
  readonly label: string
  /** The names of the outputs, for the diagram. Default: a single unnamed output. */
  readonly outputs?: readonly string[]
  /**
   * The output of the node's failures, if it has one of its own. Any other operator gets one from a guard
   * (operators/guard.ts).
   */
  readonly failedIndex?: number
}

export interface OperatorNode extends Described {
  readonly parents: readonly Port[]
  readonly store?: StoreDefinition
  /** The topic that the node writes. */
  readonly writes?: string
  readonly usesTime?: boolean
  /** Whether the node can emit results later. Default: if it uses time. */
  readonly isDelaying?: boolean
  readonly dropsLate?: boolean
  readonly isTable?: boolean
  /** Only for the writer of a repartition topic: adds a parent whose failures it passes to the reader. */
  relayFailures?(port: Port): void
  /** Whether the node has timers, or a handler that is known to be asynchronous. */
  readonly needsSingleEvents?: boolean
  /** Whether the node must receive nothing after a barrier until its asynchronous calls have finished. */
  readonly drainsAtBarrier?: boolean
  /** Returns one receiver for each parent, or `NOWHERE` for a table that it only looks up. */
  create(scope: Scope, outputs: readonly Receiver[], analysis: GraphAnalysis): readonly Receiver[]
}

export interface InputNode extends Described {
  readonly reads: string
  readonly isInternal: boolean
  /** Whether event time comes from a `time` function. */
  readonly extractsTime?: boolean
  /** The name of the operator that a repartition topic belongs to. */
  readonly owner?: string
  /** Whether the records of a repartition topic stay in the partition from which they come. */
  readonly keepsPartition?: boolean
  createInput(scope: Scope, outputs: readonly Receiver[], analysis: GraphAnalysis): Input
}

export type Node = OperatorNode | InputNode

export function parentsOf(node: Node): Node[] {
  return 'parents' in node ? node.parents.map((port) => port.node) : []
}

/** The given nodes, and all that `next` leads to from them. */
export function reachable(from: readonly Node[], next: (node: Node) => readonly Node[]): Node[] {
  const found = new Set(from)
  for (const node of found) for (const other of next(node)) found.add(other)
  return Array.from(found)
}

/** A join of a stream with a table, and the nodes of its two sides. */
export interface TableJoin {
  readonly node: Node
  readonly stream: Node
  readonly table: Node
  /** Whether the stream waits for the table. */
  readonly waits: boolean
}

/** The properties of the inputs that are known only when the graph is complete. */
export interface GraphAnalysis {
  /** Whether an operator downstream of a topic uses event time, in any sub-topology. */
  usesTime(topic: string): boolean
  feedsTable(topic: string): boolean
  readonly copartitioning: Copartitioning
  /** What the tasks have seen of the keys of a join. */
  joinKeys(name: string): JoinKeys
  /** Whether a repartition topic is written by a stateless sub-topology, whose inputs may gain partitions. */
  mayGainChannels(topic: string): boolean
  /** The key formats that stateful operators assume were used to partition a source topic. */
  assumedKeyFormats(topic: string): readonly TopicKeyFormat[]
  /**
   * Whether a repartition record may pack many events, which are then processed in one step. Packing would break the
   * merge with other inputs by event time, the ordering of timers and records, and the limit on queued asynchronous
   * calls.
   */
  allowsPacks(topic: string): boolean
  /** Whether the application consumes the failures that travel through a repartition topic. */
  divertsFailures(topic: string): boolean
  /** The inputs of the sub-topology that writes a repartition topic. */
  inputsBefore(topic: string): readonly string[]
}

/** The partitioning of a stream in which all records of a key go to the same task. */
export interface Partitioning {
  readonly keyFormat: KeyFormat
  /** The source topics that are assumed to be partitioned by this key format. */
  readonly sources: readonly string[]
}

/** A stream in the graph. */
export interface Flow {
  readonly graph: Graph
  readonly port: Port
  /** How the stream is partitioned by key. Null after an operator has changed the key. */
  readonly partitioning: Partitioning | null
  /** The step that has produced the stream. Absent if it has no stream of failures. */
  readonly step?: Step | undefined
}

/** The nodes that one call of the DSL has added. */
export interface Step {
  readonly nodes: readonly Node[]
  /** The output of all their failures, once the application has asked for it. */
  failed?: Port
}

export class Graph {
  readonly applicationId: string
  readonly time: TimeOptions
  /** The nodes in topological order: each node comes after its parents. */
  readonly nodes: Node[] = []
  readonly globalTables: GlobalTableDefinition[] = []
  readonly copartitioned: Copartitioned[] = []
  readonly tableJoins: TableJoin[] = []
  /** The joins that wait for a global table, with its name and its topic. */
  readonly globalJoins: { readonly node: Node; readonly name: string; readonly topic: string }[] = []
  readonly assumedKeyFormats = new Map<string, Set<TopicKeyFormat>>()
  /** The operators that have a guard. Its failures are the output after the operator's own outputs. */
  readonly guarded = new Set<Node>()
  /** The nodes that only collect failures for `failed()`, so that they do not count as consumers. */
  readonly collectors = new Set<Node>()
  /** The normalized names of the operators. */
  readonly #names = new Set<string>()

  constructor(applicationId: string, time: TimeOptions) {
    checkName(applicationId, 'The application id')
    this.applicationId = applicationId
    this.time = time
  }

  /** Returns the node's first output. */
  add(node: Node): Port {
    if ('reads' in node && this.nodes.some((other) => 'reads' in other && other.reads === node.reads)) {
      const advice = node.isInternal
        ? 'rename one of the operators'
        : 'reuse the existing stream, or call toTable() on it'
      throw new Error(`The topic "${node.reads}" is already an input: ${advice}`)
    }
    if ('parents' in node && node.parents.some((parent) => !this.nodes.includes(parent.node))) {
      throw new Error(`The inputs of ${node.label} belong to different applications`)
    }
    this.nodes.push(node)
    return { node, index: 0 }
  }

  /** Reserves a name. The caller attaches the store to the node that owns it. */
  store(
    name: string,
    descriptor: Partial<StateDescriptor> & { kind: string },
    serve?: StoreDefinition['serve'],
  ): StoreDefinition {
    checkName(name, `The name of this ${descriptor.kind}`)
    // Kafka treats "." and "_" in topic names as colliding, and some file systems ignore case.
    const canonical = name.toLowerCase().replaceAll('.', '_')
    if (this.#names.has(canonical)) throw new Error(`The name "${name}" is used twice: give each operator its own name`)
    this.#names.add(canonical)
    return {
      name,
      changelogTopic: this.internalTopic(name, 'changelog'),
      descriptor: { window: '', format: 'json', ...descriptor },
      codec: {
        encode: (value) => encodeStored(name, value),
        decode: (bytes) => decodeValue(bytes.toString()),
        detach: detachValue,
      },
      recordKeyOf: (key) => keyOf(key.slice(keyIdIndex(descriptor, key)).split(END)[0]!),
      serve:
        serve ??
        (() => {
          throw new Error(`The state store "${name}" cannot be queried`)
        }),
    }
  }

  internalTopic(name: string, role: 'changelog' | 'repartition'): string {
    return `${this.applicationId}-${name}-${role}`
  }
}

/** The index of the key id in a store key. The file of each operator has the layout of its keys. */
function keyIdIndex({ kind, window = '' }: Partial<StateDescriptor>, key: string): number {
  if (kind!.endsWith('stream-stream join')) return 2 + TIME_LENGTH
  const hasTime = /^[sx]/.test(key) || /^(tumbling|hopping|calendar)/.test(window)
  return hasTime ? 1 + TIME_LENGTH : 1
}

function checkName(name: unknown, what: string): void {
  if (typeof name === 'string' && NAME.test(name)) return
  const given = typeof name === 'string' ? JSON.stringify(name) : `a value of type ${typeof name}`
  throw new TypeError(
    `${what} must have 1 to 100 letters, digits, ".", "_" or "-", and start with a letter or digit, not ${given}`,
  )
}

function encodeStored(name: string, value: unknown): string {
  try {
    return encodeValue(value)
  } catch (cause) {
    throw new TypeError(`Cannot write to the state store "${name}": ${(cause as Error).message}`, { cause })
  }
}
