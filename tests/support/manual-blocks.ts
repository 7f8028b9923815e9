/**
 * The code blocks of the manual: the README and the pages in docs/, without the API reference, which has only
 * signatures.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { REPOSITORY } from './processes.ts'

export interface CodeBlock {
  readonly page: string
  /** The page and the line, for use in a test name. */
  readonly place: string
  readonly language: string
  readonly code: string
  /** The positions in the page's text of the line with the opening fence, and of the end of the closing fence. */
  readonly start: number
  readonly end: number
}

export function manualBlocks(): CodeBlock[] {
  const docs = readdirSync(`${REPOSITORY}docs`, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md') && !name.startsWith('reference/api/'))
    .toSorted()
  return ['README.md', ...docs.map((name) => `docs/${name}`)].flatMap((page) =>
    blocksOf(page, readFileSync(`${REPOSITORY}${page}`, 'utf8')),
  )
}

export function blocksOf(page: string, text: string): CodeBlock[] {
  return Array.from(text.matchAll(/^ *```(\S*)\n(.*?)^ *```$/gms), ({ 0: whole, 1: language, 2: code, index }) => {
    const place = `${page}:${text.slice(0, index).split('\n').length}`
    return { page, place, language: language!, code: code!, start: index, end: index + whole.length }
  })
}

/** Whether the block shows what a program prints. */
export function isOutput({ language }: CodeBlock): boolean {
  return language === 'text' || language === ''
}
