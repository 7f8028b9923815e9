import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'

function read(path: string): string {
  return readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
}

/**
 * Returns the code blocks of a page without their comments and the labels of sequence diagrams, because those are
 * translated.
 */
function codeOf(text: string): string[] {
  return [...text.matchAll(/^```(\w+)\n(.*?)^```$/gms)].map(([, language, code]) =>
    code!.replaceAll(language === 'mermaid' ? /(:| as) .*$/gm : / *(#|\/\/) .*$/gm, '').trim(),
  )
}

/**
 * Returns the targets of a page's links to other pages. A link to a translation is treated as a link to its original.
 */
function linksOf(text: string): string[] {
  return [...text.matchAll(/\]\(([^#)][^)]*)\)/g)].map(([, link]) => link!.replace('.zh-CN', ''))
}

for (const page of ['README', 'docs/start/tutorial', 'docs/how-it-works/write', 'docs/how-it-works/failover']) {
  const [english, chinese] = [read(`${page}.md`), read(`${page}.zh-CN.md`)]

  test(`the Chinese ${page} has the same code blocks as the English one`, () => {
    assert.ok(codeOf(english).length > 0)
    assert.deepEqual(codeOf(chinese), codeOf(english))
  })

  test(`the Chinese ${page} links to the same pages as the English one`, () => {
    assert.deepEqual(linksOf(chinese), linksOf(english))
  })
}
