/**
 * Tunes VitePress's search, which runs in the browser, for questions in everyday words and for the names of settings.
 */
import type { DefaultTheme } from 'vitepress'

/** The pages for users. The READMEs of the code and the indexes would crowd them out. */
const SEARCHED = /^(docs\/[\w-]+\/|deploy\/|examples\/|[^/]+$)/

/** `index` is the text of the manual's index. */
export function searchOptions(index: string): DefaultTheme.LocalSearchOptions {
  return {
    detailedView: false,
    _render(source, env, md) {
      if (!SEARCHED.test(env.relativePath)) return ''
      // The index describes each page in the words of a reader's task.
      const row = index.split('\n').find((line) => line.includes(`(${env.relativePath.replace('docs/', '')})`))
      return md
        .render(source, env)
        .replace('</h1>', () => `</h1><p>${row?.split('|').at(-3) ?? ''}</p>`)
        .replaceAll(/<tr id="(.*?)">\s*<td.*?>(.*?)<\/td>/g, '<h4>$2<a href="#$1"></a></h4>')
    },
    // VitePress sends these functions to the browser as text, so they cannot use anything outside themselves.
    miniSearch: {
      options: {
        tokenize: (text) => [
          ...(text.match(/[a-z\d]+/gi) ?? []),
          // A name such as `retention.ms` is also a term as a whole.
          ...(text.match(/\b[a-z]+([._][a-z\d]+)+/gi) ?? []),
          // Chinese has no spaces, so each pair of characters is a term.
          ...Array.from(text.matchAll(/(?=(\p{Script=Han}{2}))/gu), ([, pair]) => pair!),
        ],
        processTerm(term) {
          const word = term.toLowerCase()
          if (/^(a|an|and|are|can|do|does|for|how|i|in|is|it|my|of|on|s|the|to|what|when|why|with)$/.test(word))
            return null
          return /^[a-z]+$/.test(word) ? word.replace(/(?<=...)(ing|ed|es|e|(?<!s)s)$/, '') : word
        },
      },
      searchOptions: {
        fuzzy: (term) => (term.length > 5 ? 1 : false),
        boostDocument(id) {
          if (/\/(start|develop|operate|how-it-works|deploy)\//.test(id)) return 1.5
          return /\/(api\/|log-events|CONTRIBUTING|RELEASING|ARCHITECTURE)/.test(id) ? 0.5 : 1
        },
      },
    },
  }
}
