import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { SignInPages } from './sign-in-pages.ts'

const URL = 'https://kafka.example.com/'
const pagesIn = (languages?: string, hasPasswords = false) => new SignInPages(languages, { url: URL, hasPasswords })
const linksOf = ({ body }: { body: unknown }) =>
  Array.from(`${body}`.matchAll(/<a href="(.*?)">[^<]+/g), ([, to]) => to)

test('a page is in the first of the browser’s languages that the console has', () => {
  const languages = [undefined, 'de', 'de, ZH-cn', 'en-GB,zh', 'zh,en']
  assert.deepEqual(
    languages.map((wanted) => /<html lang="(\w*)">/.exec(`${pagesIn(wanted).signedOut().body}`)![1]),
    ['en', 'en', 'zh', 'en', 'zh'],
  )
})

for (const language of ['en', 'zh']) {
  test(`in ${language}, each page has a heading, and links to the ways of signing in`, () => {
    const pages = pagesIn(language, true)
    const all = [
      pages.signedOut(),
      pages.passwordPrompt(),
      pages.failed({ status: 502, message: 'Down' }),
      pages.signingIn(['a'], ''),
    ]
    assert.deepEqual(
      all.map(({ status }) => status),
      [200, 401, 502, 200],
    )
    for (const page of all) {
      assert.match(`${page.body}`, /<h1>[^<]+<\/h1>/)
      assert.deepEqual(linksOf(page), [`${URL}oidc/sign-in`, `${URL}oidc/password`])
      assert.match(page.headers!['content-security-policy']!, /^default-src 'none';.* frame-ancestors 'none'$/)
    }
  })
}

test('the policy admits the page’s own script and style, and another try returns to the same page', () => {
  const page = pagesIn().signingIn(['a', 'b'], 'topics')
  for (const tag of ['script', 'style']) {
    const [, source] = new RegExp(`<${tag}[^>]*>(.+)</${tag}>`, 's').exec(`${page.body}`)!
    assert.ok(
      page.headers!['content-security-policy']!.includes(`${tag}-src 'sha256-${hash('sha256', source!, 'base64')}'`),
    )
  }
  assert.deepEqual(linksOf(page), [`${URL}oidc/sign-in?next=%2Ftopics`])
})

test('the page that stores a large session has its parts, its target, and texts for the wait and for a failure', () => {
  for (const language of ['en', 'zh']) {
    const { contentType, body } = pagesIn(language).signingIn(['a', 'b'], 'topics')
    assert.equal(contentType, 'text/html; charset=utf-8')
    assert.ok(`${body}`.includes(`<main data-parts="a b" data-next="${URL}topics" data-failed="`))
    assert.match(`${body}`, /<meta charset="utf-8">.*data-failed="[^"]+".*<\/a><\/main>/)
  }
})
