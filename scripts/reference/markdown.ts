/** Markdown for the generated pages of the reference. */

/** The title and introduction of a page, followed by its blocks. */
export function page(title: string, blocks: readonly string[]): string {
  const notice = '<!-- Generated from the code by `npm run reference`. Do not edit. -->'
  return `${[`# ${title}`, notice, ...blocks].join('\n\n')}\n`
}

/** Renders a table whose cells are already Markdown. */
export function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`
  return [columns, columns.map(() => '---'), ...rows].map(line).join('\n')
}

/** Escapes plain text, such as a help text. */
export function plain(text: string): string {
  return text.replaceAll(/[\\*<]/g, '\\$&')
}

export function code(text: string): string {
  return `\`${text}\``
}

export function codeBlock(text: string): string {
  return `\`\`\`text\n${text.trim()}\n\`\`\``
}
