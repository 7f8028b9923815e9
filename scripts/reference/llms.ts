/**
 * Generates `llms.txt`, the index of the manual for coding assistants, in the format of https://llmstxt.org. Its links
 * are relative to the root, which has the same Markdown files in the repository, the npm package and the site.
 */
import { posix } from 'node:path'

const INTRODUCTION = `# Ottla

> Ottla is Apache Kafka reimplemented in TypeScript: a broker, a client library and a command line. It speaks Kafka's protocol, so Kafka's clients and tools work with it unchanged.

- The npm package is \`ottla\`. Its client is imported with \`import { Kafka } from 'ottla'\`, and its API differs from that of kafkajs. Read [Client library](docs/develop/client.md) before you write code for it.
- \`ottla/testing\` runs a broker inside a test, \`ottla/streams\` processes streams, and \`ottla/registry\` is a client of the schema registry.
- \`npx ottla start\` runs a broker on 127.0.0.1:9092, and \`npx ottla --help\` lists the other commands.`

/** `index` is the text of docs/README.md, whose sections are tables with the columns "to" and "read". */
export function llmsText(index: string): string {
  const [, ...sections] = index.split(/^## /m)
  const lists = sections.map((section) => {
    const rows = Array.from(section.matchAll(/^\| (.+) \| (\[.+) \|$/gm))
    const items = rows.flatMap(([, purpose, pages]) =>
      Array.from(pages!.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g))
        .filter(([, , path]) => !path!.includes('.zh-CN'))
        .map(([, title, path]) => `- [${title}](${posix.join('docs', path!)}): ${purpose}`),
    )
    return `## ${section.slice(0, section.indexOf('\n'))}\n\n${items.join('\n')}`
  })
  return `${[INTRODUCTION, ...lists].join('\n\n')}\n`
}
