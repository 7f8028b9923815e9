/** Draws a graph as a Mermaid flowchart: topics, and the operators of each sub-topology. */
import { connectedGroups } from './compile.ts'
import type { Graph, Node } from './graph.ts'

export function diagram({ nodes, globalTables }: Graph): string {
  const topics = Array.from(new Set(nodes.flatMap((node) => ('reads' in node ? node.reads : (node.writes ?? [])))))
  const [topicId, nodeId] = [(name: string) => `t${topics.indexOf(name)}`, (node: Node) => `n${nodes.indexOf(node)}`]
  const lines = ['flowchart TD', ...topics.map((name) => `  ${topicId(name)}[/${quoted(name)}/]`)]
  for (const [index, group] of connectedGroups(nodes).entries()) {
    lines.push(`  subgraph s${index}["sub-topology ${index}"]`)
    for (const node of group) {
      const label = quoted(node.label)
      lines.push(`    ${nodeId(node)}${'store' in node ? `[(${label})]` : `(${label})`}`)
    }
    lines.push('  end')
  }
  for (const node of nodes) {
    if ('reads' in node) {
      lines.push(`  ${topicId(node.reads)} --> ${nodeId(node)}`)
      continue
    }
    for (const { node: parent, index } of node.parents) {
      const name = (parent.outputs ?? [''])[index] ?? 'failed'
      lines.push(`  ${nodeId(parent)} -->${name === '' ? '' : `|${quoted(name)}|`} ${nodeId(node)}`)
    }
    if (node.writes !== undefined) lines.push(`  ${nodeId(node)} --> ${topicId(node.writes)}`)
  }
  for (const [index, { name, topic }] of globalTables.entries())
    lines.push(`  g${index}[/${quoted(topic)}/] --> gt${index}[(${quoted(`global table ${name}`)})]`)
  return `${lines.join('\n')}\n`
}

/** Names come from the application, so each character that Mermaid or HTML could interpret is escaped as an entity. */
function quoted(text: string): string {
  return `"${text.replaceAll(/[^\p{L}\p{N} .,_-]/gu, (character) => `#${character.codePointAt(0)};`)}"`
}
