import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { test } from 'node:test'
import { REPOSITORY } from '../support/processes.ts'

/**
 * The directories to which paths in ARCHITECTURE.md may be relative: that document omits the prefix
 * `packages/broker/src/`, and omits `packages/` and `src/` for other packages.
 */
const PLACES = ['', 'packages/broker/src/', 'packages/']

const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], { cwd: REPOSITORY })
  .toString()
  .trim()
  .split('\n')
  .filter((path) => existsSync(join(REPOSITORY, path)))
const pages = files.filter((path) => path.endsWith('.md') || path === 'llms.txt')

function read(path: string): string {
  return readFileSync(join(REPOSITORY, path), 'utf8')
}

/** Returns the page without code blocks, whose comments look like headings and whose types look like links. */
function prose(path: string): string {
  return read(path).replaceAll(/^ *```.*?^ *```$/gms, '')
}

/** Returns the anchors that GitHub generates for a page's headings. */
function anchorsOf(path: string): ReadonlySet<string> {
  const titles = [...prose(path).matchAll(/^#+ (.*)$/gm)].map(([, title]) => title!)
  return new Set(
    titles.map((title) =>
      title
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  )
}

/** Returns why a link is broken, or null if its file and its heading, if any, exist. */
function brokenLink(page: string, link: string): string | null {
  const [path = '', anchor] = link.split('#')
  const target = path === '' ? page : join(dirname(page), path)
  if (!existsSync(join(REPOSITORY, target))) return `${page}: the link target ${target} does not exist`
  return anchor === undefined || anchorsOf(target).has(anchor) ? null : `${page}: ${target} has no heading #${anchor}`
}

function relativeLinks(page: string): string[] {
  // Strip inline code first, because code such as `console[level](message)` looks like a link.
  const text = prose(page).replaceAll(/`[^`\n]*`/g, '')
  return Array.from(text.matchAll(/\]\(([^)\s]+)\)/g), ([, link]) => link!).filter((link) => !/^https?:/.test(link))
}

test('every link points to an existing file and heading', () => {
  const broken = pages.flatMap((page) => relativeLinks(page).map((link) => brokenLink(page, link)))
  assert.deepEqual(
    broken.filter((problem) => problem !== null),
    [],
  )
})

test('every link of a page in the npm package points to a file in the package', () => {
  // npm adds the first two by itself.
  const patterns: string[] = ['README*', 'LICENSE', ...JSON.parse(read('package.json')).files].map(posix.normalize)
  const isPacked = (path: string): boolean =>
    patterns.some((pattern) =>
      pattern.includes('*') ? posix.matchesGlob(path, pattern) : `${path}/`.startsWith(`${pattern}/`),
    )
  const packed = new Set(pages.filter(isPacked))
  assert.ok(packed.has('docs/README.md') && packed.has('llms.txt'))
  const missing = [...packed].flatMap((page) => {
    const paths = relativeLinks(page).flatMap((link) => link.split('#')[0] || [])
    const targets = new Set(paths.map((path) => posix.join(posix.dirname(page), path)))
    return [...targets]
      .filter((target) => !packed.has(target) && !isPacked(target))
      .map((target) => `${page}: "files" in package.json lacks ${target}`)
  })
  assert.deepEqual(missing, [])
})

test('every page that a source file mentions exists', () => {
  const sources = files.filter((path) => /\.(ts|js|cjs|sh|py|go|rs|java)$|^scripts\/\w+$/.test(path))
  const missing = sources.flatMap((path) => {
    const named = [...read(path).matchAll(/\b(?:docs|tests|deploy|packages\/\w+)\/[\w/-]+\.md\b/g)].map(
      ([page]) => page,
    )
    return named.filter((page) => !pages.includes(page)).map((page) => `${path}: the page ${page} does not exist`)
  })
  assert.deepEqual(missing, [])
})

test('every file and folder that ARCHITECTURE.md mentions exists', () => {
  const named = [...read('ARCHITECTURE.md').matchAll(/`([\w./-]+(?:\.ts|\/))`/g)].map(([, path]) => path!)
  assert.ok(named.length > 0)
  assert.deepEqual(
    named.filter((path) => !PLACES.some((place) => existsSync(join(REPOSITORY, place + path)))),
    [],
  )
})

test('every source file mentioned in the other documentation pages exists', () => {
  const missing = pages.flatMap((page) => {
    const text = read(page).replaceAll(/@ottla\/(\w+)\//g, 'packages/$1/src/')
    const named = [...text.matchAll(/(?<![\w.*/-])[\w-][\w./-]*\.ts\b/g)].map(([path]) => path)
    const gone = named.filter((path) => !files.some((file) => `/${file}`.endsWith(`/${path}`)))
    return gone.map((path) => `${page}: the file ${path} does not exist`)
  })
  assert.deepEqual(missing, [])
})

test('no documented setting has a trailing comment, which would be parsed as part of the value', () => {
  const blocks = pages.flatMap((page) => [...read(page).matchAll(/^ *```properties\n(.*?)^ *```$/gms)])
  const lines = blocks.flatMap(([, block]) => block!.split('\n'))
  assert.ok(lines.length > 50)
  assert.deepEqual(
    lines.filter((line) => /^\s*[^#\s].*=.*\s#/.test(line)),
    [],
  )
})

test('the index of the manual and llms.txt link to each page', () => {
  const index = read('docs/README.md')
  const listed = pages.filter((page) => /^docs\/[\w-]+\/[^/]+$/.test(page))
  assert.deepEqual(
    listed.filter((page) => !index.includes(`(${page.slice('docs/'.length)})`)),
    [],
  )
  assert.deepEqual(
    listed.filter((page) => !page.includes('.zh-CN') && !read('llms.txt').includes(`(${page})`)),
    [],
  )
})
