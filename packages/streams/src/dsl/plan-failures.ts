/**
 * Connects the failures of a step to the stream that `failed()` returns. A step can span a repartition topic. The
 * failures before it then travel through that topic, because a direct connection would join two sub-topologies.
 */
import type { Failed } from '../operators/attempts.ts'
import type { Item, Receiver } from '../operators/item.ts'
import { changed, mergeInputs, NOWHERE } from '../operators/operator.ts'
import type { Undecodable } from '../task/source-input.ts'
import type { Flow, Graph, Node, OperatorNode, Port, Step } from './graph.ts'

/** Marks the nodes that `build` adds as one step. */
export function asStep<F extends Flow>({ graph }: Pick<Flow, 'graph'>, build: () => F): F {
  const from = graph.nodes.length
  const flow = build()
  return { ...flow, step: { nodes: graph.nodes.slice(from) } }
}

export function failuresOf({ graph, step }: Flow): Flow {
  if (step === undefined) {
    throw new TypeError(
      'This step has no failed(). merge() and groupByKey() reject no records. A table that is derived from another table must apply each of its ' +
        'changes: reject the value before the first table, with map() and failed() on a stream',
    )
  }
  step.failed ??= collect(graph, step)
  return { graph, port: step.failed, partitioning: null }
}

function collect(graph: Graph, { nodes }: Step): Port {
  const ports: Port[] = []
  for (const [at, node] of nodes.entries()) {
    if ('parents' in node && node.relayFailures !== undefined) continue
    if (node.failedIndex === undefined) graph.guarded.add(node)
    const port = { node, index: node.failedIndex ?? node.outputs?.length ?? 1 }
    const writer = nodes.slice(at + 1).find((later): later is OperatorNode => isWriterAfter(later, node))
    if (writer === undefined) ports.push(port)
    else writer.relayFailures!(port)
  }
  // The type of such a key is unknown: it is the old key, the new key, or bytes.
  const hidesKey = nodes.some((node) => node.label === 'keyBy' || isSource(node))
  const pushOf = (next: Receiver, { node }: Port) => {
    const failedOf = (value: unknown): unknown => (isSource(node) ? failedInput(value as Undecodable) : value)
    return (item: Item): void => next.push(changed(item, hidesKey ? null : item.key, failedOf(item.value)))
  }
  const port = graph.add({
    label: 'failed',
    parents: ports,
    create(scope, [next]) {
      if (next === NOWHERE) return ports.map(() => NOWHERE)
      const pushes = ports.map((one) => pushOf(next!, one))
      if (pushes.length > 1) return mergeInputs(pushes, { scope, next: next! })
      return [{ push: pushes[0]!, advance: (watermarkMs, idleAsOfMs) => next!.advance(watermarkMs, idleAsOfMs) }]
    },
  })
  graph.collectors.add(port.node)
  return port
}

function isWriterAfter(later: Node, node: Node): boolean {
  return 'parents' in later && later.relayFailures !== undefined && later.parents[0]!.node === node
}

function isSource(node: Node): boolean {
  return 'reads' in node && !node.isInternal
}

function failedInput({ bytes, reason, topic, partition, offset }: Undecodable): Failed<Buffer | null> {
  return { value: bytes, reason, attempts: 1, topic, partition, offset }
}
