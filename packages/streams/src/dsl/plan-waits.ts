/**
 * Decides which inputs wait for the table of a join (task/table-waits.ts). Unless `loadTableFirst` says otherwise:
 *
 *     table                                            its stream waits
 *     versioned                                        always
 *     computed from the stream's own source            never, because the rows would include the stream's future
 *     with a repartition on either side of the join    at the start, because the sides cannot be merged by event time
 *     any other                                        never: the task merges the sides by event time
 *
 * Invariant: the waits and the flow of records form no cycle between inputs, and a waiting task still processes the inputs on which its
 * waits depend. So some task can always continue.
 */
import type { TaskWaits, WaitPlan } from '../task/table-waits.ts'
import { type Graph, type InputNode, type Node, parentsOf, reachable, type TableJoin } from './graph.ts'

interface Wait extends Omit<WaitPlan, 'stream' | 'table'> {
  readonly stream: InputNode
  readonly table: InputNode
}

/** Returns the waits of each sub-topology. */
export function planWaits(graph: Graph, groups: readonly Node[][]): TaskWaits[] {
  const groupOf = (node: Node): Node[] => groups.find((group) => group.includes(node))!
  const waits: Wait[] = []
  const awaitedBy = (nodes: readonly Node[]): Node[] =>
    waits.flatMap(({ stream, table }) => (nodes.includes(stream) ? table : []))
  for (const join of graph.tableJoins) {
    for (const wait of waitsOf(graph, { join, group: groupOf(join.node) })) {
      const needed = reachable([wait.table], (node) => [...feedersOf(graph, node), ...awaitedBy([node])])
      if (!needed.includes(wait.stream)) waits.push(wait)
      else if (join.loadsFirst === true)
        graph.ignoredOptions.add(`"loadTableFirst" of "${join.name}" has no effect: the table depends on the stream`)
    }
  }
  return groups.map((group) => {
    const needed = reachable(awaitedBy(group), (node) => [...feedersOf(graph, node), ...awaitedBy(groupOf(node))])
    const own = waits.filter(({ stream }) => group.includes(stream))
    return {
      plans: own.map((wait) => ({ ...wait, stream: wait.stream.reads, table: wait.table.reads })),
      overtaking: new Set(needed.filter(isInput).map(({ reads }) => reads)),
    }
  })
}

function waitsOf(graph: Graph, { join, group }: { join: TableJoin; group: readonly Node[] }): Wait[] {
  const { loadsFirst, versions } = join
  if (!mayWait(join)) return []
  const isInitial = loadsFirst === undefined && versions === undefined
  const streams = triggersOf(graph, join.stream)
  const tables = inputsBefore(join.table)
  return tables.flatMap((table) => {
    const waitOf = (stream: InputNode): Wait => ({ stream, table, isInitial, ...(versions && { versions }) })
    // A source topic that is loaded for a repartitioned stream is loaded for the other streams of the task too.
    if (isInitial && !table.isInternal && inputsBefore(join.stream).some(({ isInternal }) => isInternal))
      return group.filter(isInput).flatMap((input) => (tables.includes(input) ? [] : waitOf(input)))
    if (isInitial && sharesSource(graph, join)) return []
    return streams.filter((stream) => loadsFirst === true || !areMerged(graph, { stream, table })).map(waitOf)
  })
}

function mayWait({ loadsFirst, versions, node }: TableJoin): boolean {
  return loadsFirst ?? (versions !== undefined || inputsBefore(node).some(({ isInternal }) => isInternal))
}

/** Whether another operator relies on the order by event time between a source stream and a source of the table. */
function areMerged(graph: Graph, { stream, table }: Pick<Wait, 'stream' | 'table'>): boolean {
  if (stream.isInternal) return false
  const sources = sourcesOf(graph, table)
  const waiting = graph.tableJoins.filter(mayWait)
  return graph.nodes.some((node) => {
    const inputs = triggersOf({ tableJoins: waiting }, node)
    return inputs.includes(stream) && sources.some((source) => inputs.includes(source))
  })
}

export function sharesSource(graph: Graph, { stream, table }: Pick<TableJoin, 'stream' | 'table'>): boolean {
  const sources = sourcesOf(graph, table)
  const streamOf = (node: Node) => graph.tableJoins.find((join) => join.node === node)?.stream
  const upstream = reachable([stream], (node) => [streamOf(node) ?? feedersOf(graph, node)].flat())
  return sources.some((source) => upstream.includes(source))
}

/** The inputs of a node's sub-topology that lead to it. */
export function inputsBefore(node: Node): InputNode[] {
  return reachable([node], parentsOf).filter(isInput)
}

/** The same, without the tables that these joins only look up. */
export function triggersOf({ tableJoins }: Pick<Graph, 'tableJoins'>, last: Node): InputNode[] {
  const before = (node: Node): Node[] =>
    [tableJoins.find((join) => join.node === node)?.stream ?? parentsOf(node)].flat()
  return reachable([last], before).filter(isInput)
}

/** The source topics that lead to a node, through any repartitions. */
function sourcesOf(graph: Graph, last: Node): InputNode[] {
  const inputs = reachable([last], (node) => feedersOf(graph, node)).filter(isInput)
  return inputs.filter(({ isInternal }) => !isInternal)
}

/** The parents of an operator, or the writer of a repartition topic. */
export function feedersOf({ nodes }: Graph, node: Node): Node[] {
  if (!isInput(node)) return parentsOf(node)
  return nodes.filter((writer) => node.isInternal && 'parents' in writer && writer.writes === node.reads)
}

function isInput(node: Node): node is InputNode {
  return 'reads' in node
}
