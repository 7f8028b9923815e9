/** The code blocks of the manual: the README and the pages in docs/, without the API reference, which has only signatures. */
import { readdirSync, readFileSync } from 'node:fs'
import { REPOSITORY } from './processes.ts'

export interface CodeBlock {
  readonly page: string
  /** The page and the line, for use in a test name. */
  readonly place: string
  readonly language: string
  readonly code: string
}

export function manualBlocks(): CodeBlock[] {
  const docs = readdirSync(`${REPOSITORY}docs`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md') && !name.startsWith('reference/api/'))
    .toSorted()
  return ['README.md', ...docs.map((name) => `docs/${name}`)].flatMap((page) => {
    const text = readFileSync(`${REPOSITORY}${page}`, 'utf8')
    return Array.from(text.matchAll(/^ *```(\S*)\n(.*?)^ *```$/gms), ({ 1: language, 2: code, index }) => {
      return { page, place: `${page}:${text.slice(0, index).split('\n').length}`, language: language!, code: code! }
    })
  })
}
