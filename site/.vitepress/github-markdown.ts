/**
 * Makes VitePress read Markdown as GitHub does: its anchors, README files, links to source files, and Mermaid diagrams.
 */
import { cpSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { MarkdownRenderer } from 'vitepress'

type Token = ReturnType<MarkdownRenderer['parse']>[number]

/** In these long tables, each row has an anchor, so that a search can lead to it. */
const PAGES_OF_NAMES = /reference\/(settings|metrics|log-events)\.md$/

export function slugify(title: string): string {
  return title
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')
}

export function routeOf(path: string): string {
  return path.replace('README.md', 'index.md')
}

export class GitHubMarkdown {
  readonly #root: string
  readonly #linkedFiles = new Set<string>()

  constructor(root: string) {
    this.#root = root
  }

  extend(md: MarkdownRenderer): void {
    md.core.ruler.before('block', 'comments', (state) => {
      state.src = state.src.replaceAll(/ *<!--.*?-->/g, '')
    })
    md.core.ruler.push('links', ({ tokens, env }) => {
      const links = tokens.flatMap(({ children }) => children ?? []).filter(({ type }) => type === 'link_open')
      for (const link of links) this.#redirect(link, env.relativePath)
      if (!PAGES_OF_NAMES.test(env.relativePath)) return
      anchorRows(tokens)
      labelCells(tokens)
    })
    const { rules } = md.renderer
    const { fence, text, code_inline: inlineCode } = rules
    // HTML is disabled, but a table's cell has no other way to break a line.
    rules.text = (...args) => text!(...args).replaceAll('&lt;br&gt;', '<br>')
    // Vue would evaluate what is in double braces.
    rules.code_inline = (...args) => inlineCode!(...args).replace('<code', '<code v-pre')
    rules.fence = (tokens, i, ...rest) => {
      const { info, content } = tokens[i]!
      return info === 'mermaid' ? `<Diagram source="${md.utils.escapeHtml(content)}" />` : fence!(tokens, i, ...rest)
    }
  }

  copyLinkedFiles(outDir: string): void {
    for (const path of this.#linkedFiles) cpSync(join(this.#root, path), join(outDir, `${path}.txt`))
  }

  /**
   * A source file is served as text, which a browser shows. A folder has no page, so a link to one becomes plain text.
   */
  #redirect(link: Token, page: string): void {
    const href = link.attrGet('href')!
    if (/^(#|\w+:)/.test(href)) return
    const path = posix.join(posix.dirname(page), href)
    if (/\.md(#|$)/.test(href)) link.attrSet('href', routeOf(href))
    else if (statSync(join(this.#root, path)).isDirectory()) link.attrs = []
    else {
      this.#linkedFiles.add(path)
      link.attrSet('href', `${href}.txt`)
      link.attrSet('target', '_blank')
    }
  }
}

function anchorRows(tokens: readonly Token[]): void {
  const ids = new Set<string>()
  for (const [i, token] of tokens.entries()) {
    let id = token.type === 'tr_open' ? /^`([\w.-]+)`$/.exec(tokens[i + 2]!.content)?.[1] : undefined
    if (id === undefined) continue
    // A broker and a topic can have settings of the same name.
    while (ids.has(id)) id += '_'
    ids.add(id)
    token.attrSet('id', id)
  }
}

/** Gives each cell the title of its column, which the theme shows in front of it. */
function labelCells(tokens: readonly Token[]): void {
  let titles: string[] = []
  let column = 0
  for (const [i, token] of tokens.entries()) {
    if (token.type === 'table_open') titles = []
    else if (token.type === 'th_open') titles.push(tokens[i + 1]!.content)
    else if (token.type === 'tr_open') column = 0
    else if (token.type === 'td_open') token.attrSet('data-column', titles[column++]!)
  }
}
