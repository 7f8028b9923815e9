/**
 * Decides which inputs wait for the table of a join (task/table-waits.ts). A stream and a table are merged by event
 * time, and only for a versioned table does a backlog wait for the next record of a repartition. The table is read
 * ahead instead if:
 *
 * - the join has `loadTableFirst`;
 * - it is versioned, and no other operator depends on the order of its input;
 * - at the start, it comes from a source topic and the stream from a repartition.
 *
 * Invariant: the waits and the flow of records form no cycle between inputs, and a waiting task still processes the
 * inputs on which its waits depend. So some task can always continue.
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
    waits.flatMap(({ stream, table, needs }) => {
      if (!nodes.includes(stream) || needs === 'nothing') return []
      return needs === 'all' ? table : feedersOf(graph, table)
    })
  for (const join of graph.tableJoins) {
    for (const wait of waitsOf(graph, { join, group: groupOf(join.node) })) {
      const needed = reachable([wait.table], (node) => [...feedersOf(graph, node), ...awaitedBy([node])])
      const isPossible = !needed.includes(wait.stream)
      if (isPossible) waits.push(wait)
      const option = join.loadsFirst === true ? 'loadTableFirst' : join.versions && 'history'
      if (option === undefined || !wait.table.isInternal || (isPossible && wait.needs !== 'nothing')) continue
      graph.ignoredOptions.add(
        `The join "${join.name}" can miss rows despite "${option}", because its own task feeds the table's repartition. Call repartition() on its stream`,
      )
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
  if (loadsFirst === false) return []
  const streams = triggersOf(graph, join.stream)
  const tables = inputsBefore(join.table)
  const delayMsMax = delaysBefore(graph, join.stream).reduce((sum, ms) => sum + ms, 0)
  const inputs = group.filter(isInput)
  const feeding = (node: Node): Node[] => upstreamOf(graph, node).filter((one) => isInput(one) && inputs.includes(one))
  return tables.flatMap((table) => {
    const waits = (how: Pick<Wait, 'records' | 'needs'>, waiting = streams): Wait[] =>
      waiting.map((stream) => ({ stream, table, versions, delayMsMax, ...how }))
    if (loadsFirst === true) return waits({ records: 'all', needs: 'all' })
    if (versions !== undefined && !isOrderUsed(graph, feeding(join.table)))
      return waits({ records: 'backlog', needs: 'all' })
    if (!table.isInternal) {
      const isLoaded = versions === undefined && inputsBefore(join.stream).some(({ isInternal }) => isInternal)
      return isLoaded
        ? waits(
            { records: 'first', needs: 'all' },
            inputs.filter((input) => !tables.includes(input)),
          )
        : []
    }
    // If the task itself feeds the repartition, those inputs would have to overtake a waiting stream.
    return waits({
      records: 'backlog',
      needs: versions === undefined || feeding(table).length > 1 ? 'nothing' : 'next',
    })
  })
}

/**
 * Whether an operator relies on the order by event time between one of these inputs and an input that is not among
 * them.
 */
function isOrderUsed(graph: Graph, ahead: readonly Node[]): boolean {
  const tableJoins = graph.tableJoins.filter(
    ({ versions, loadsFirst }) => versions !== undefined || loadsFirst === true,
  )
  return graph.nodes.some((node) => {
    const inputs = triggersOf({ tableJoins }, node)
    return inputs.some((one) => ahead.includes(one)) && inputs.some((one) => !ahead.includes(one))
  })
}

/** Whether the table is computed from the stream's own records, so that its later rows are no missed rows. */
export function sharesSource(graph: Graph, { stream, table }: Pick<TableJoin, 'stream' | 'table'>): boolean {
  const sources = upstreamOf(graph, table).filter(isInput)
  const streamOf = (node: Node) => graph.tableJoins.find((join) => join.node === node)?.stream
  const upstream = reachable([stream], (node) => [streamOf(node) ?? feedersOf(graph, node)].flat())
  return sources.some((source) => upstream.includes(source))
}

/** Whether a `time` function gives event times to a node. */
export function extractsTime(graph: Graph, node: Node): boolean {
  return upstreamOf(graph, node).some((one) => isInput(one) && one.extractsTime === true)
}

/** The inputs of a node's sub-topology that lead to it. */
export function inputsBefore(node: Node): InputNode[] {
  return reachable([node], parentsOf).filter(isInput)
}

/** The same, without the tables that these joins only look up. */
export function triggersOf(graph: Pick<Graph, 'tableJoins'>, last: Node): InputNode[] {
  return stepsUpTo(graph, last).filter(isInput)
}

/** The `delayMsMax` of each step up to a node that can emit results later, such as a window or a timer. */
export function delaysBefore(graph: Graph, last: Node): number[] {
  const steps = stepsUpTo(graph, last).filter((step) => !graph.tableJoins.some(({ node }) => node === step))
  return steps.flatMap((step) => {
    if (isInput(step) || step.delayMsMax === null) return []
    return step.delayMsMax ?? (step.usesTime === true ? Infinity : [])
  })
}

function stepsUpTo({ tableJoins }: Pick<Graph, 'tableJoins'>, last: Node): Node[] {
  const before = (node: Node): Node[] =>
    [tableJoins.find((join) => join.node === node)?.stream ?? parentsOf(node)].flat()
  return reachable([last], before)
}

/** A node, and all that lead to it, through any repartitions. */
function upstreamOf(graph: Graph, last: Node): Node[] {
  return reachable([last], (node) => feedersOf(graph, node))
}

/** The parents of an operator, or the writer of a repartition topic. */
export function feedersOf({ nodes }: Graph, node: Node): Node[] {
  if (!isInput(node)) return parentsOf(node)
  return nodes.filter((writer) => node.isInternal && 'parents' in writer && writer.writes === node.reads)
}

function isInput(node: Node): node is InputNode {
  return 'reads' in node
}
