/** The manual as a site, built by VitePress from the repository's Markdown as it is. `npm run site` builds it. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type DefaultTheme, defineConfig, type SiteConfig } from 'vitepress'
import { GitHubMarkdown, routeOf, slugify } from './github-markdown.ts'
import { searchOptions } from './search.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const INDEX = readFileSync(join(ROOT, 'docs/README.md'), 'utf8')
const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
/** The console's icon is inlined, because VitePress serves only the files of a `public` folder beside the pages. */
const LOGO = `data:image/svg+xml;base64,${readFileSync(join(ROOT, 'packages/console/src/pages/icon.svg'), 'base64')}`
const markdown = new GitHubMarkdown(ROOT)

/** The sidebar has the sections and links of the manual's index, so a new page needs no entry here. */
function sidebar(): DefaultTheme.SidebarItem[] {
  const [, ...sections] = INDEX.split(/^##+ /m)
  return sections.map((section, i) => {
    const links = Array.from(section.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g), ([, text, path]) => ({
      text: text![0]!.toUpperCase() + text!.slice(1),
      link: `/${routeOf(join('docs', path!))}`,
    }))
    const items = links.filter(({ link }) => !link.includes('.zh-CN'))
    return { text: section.slice(0, section.indexOf('\n')), collapsed: i > 0, items }
  })
}

function chinesePages(): DefaultTheme.NavItemWithLink[] {
  const paths = ['README.zh-CN.md', ...INDEX.match(/[\w/-]+\.zh-CN\.md/g)!.map((path) => `docs/${path}`)]
  return paths.map((path) => ({ text: /^# (.*)/.exec(readFileSync(join(ROOT, path), 'utf8'))![1]!, link: `/${path}` }))
}

function checkPage(html: string, path: string): void {
  assert.ok(!html.includes('&lt;br&gt;'), `${path} shows a line break as text`)
  assert.equal(html.includes('lang="zh-CN"'), path.includes('.zh-CN'), `${path} declares the wrong language`)
}

/** Serves llms.txt, and the Markdown of each page under its path in the repository, to which llms.txt links. */
function copyForAssistants({ outDir, pages }: SiteConfig): void {
  for (const path of ['llms.txt', ...pages]) cpSync(join(ROOT, path), join(outDir, path))
}

export default defineConfig({
  title: 'Ottla',
  description: 'Apache Kafka reimplemented in TypeScript: a broker, a client library and a command line',
  head: [['link', { rel: 'icon', href: LOGO }]],
  srcDir: ROOT,
  srcExclude: ['data/**', 'site/**'],
  outDir: 'dist',
  rewrites: routeOf,
  ignoreDeadLinks: 'localhostLinks',
  metaChunk: true,
  markdown: {
    html: false,
    languageAlias: { 'syslog-ng': 'c' },
    languages: ['c'],
    linkify: false,
    attrs: { disable: true },
    anchor: { slugify },
    config: (md) => markdown.extend(md),
  },
  transformHtml: checkPage,
  buildEnd: (site) => {
    markdown.copyLinkedFiles(site.outDir)
    copyForAssistants(site)
  },
  vite: {
    plugins: [
      {
        // The pages are outside this folder, so they would not find Vue. The code that renders them is inside.
        name: 'external-vue',
        enforce: 'pre',
        resolveId: (id, _importer, { ssr }) => (ssr && /^vue($|\/)/.test(id) ? { id, external: true } : null),
      },
    ],
    // The search index is one large file, which is loaded on the first search.
    build: { chunkSizeWarningLimit: 4000 },
  },
  themeConfig: {
    logo: LOGO,
    nav: [
      { text: 'Manual', link: '/docs/' },
      {
        text: `v${version}`,
        items: [
          { text: 'Changelog', link: '/CHANGELOG' },
          { text: 'Upgrading', link: '/docs/operate/upgrading' },
        ],
      },
      { text: '简体中文', items: chinesePages() },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: searchOptions(INDEX) },
  },
})
