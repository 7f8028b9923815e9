/** A page of `ottla top` for a file or another program: all rows and columns, as wide as they are, without colours. */
import { printable } from '@ottla/base/printable.ts'
import { padded, widthOf } from '../text-width.ts'
import type { Page, Section } from './pages.ts'

export function plainText({ sentences, sections }: Page): string {
  const said = sentences.map(({ text }) => `${printable(text)}\n`).join('')
  return [...(said === '' ? [] : [said]), ...sections.map(tableText)].join('\n')
}

function tableText({ columns, rows, empty }: Section): string {
  if (rows.length === 0) return `${empty}\n`
  const cells = rows.map((row) => row.cells().map((cell) => printable(typeof cell === 'string' ? cell : cell.text)))
  const texts = [columns.map(({ title }) => title), ...cells]
  const widths = columns.map((_, i) => texts.reduce((widest, row) => Math.max(widest, widthOf(row[i]!)), 0))
  const lines = texts.map((row) => row.map((text, i) => padded(text, widths[i]!, columns[i])).join('  '))
  return lines.map((line) => `${line.trimEnd()}\n`).join('')
}
