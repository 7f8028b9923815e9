/**
 * The pages that a browser sees without a session, in the console's languages. They are self-contained, because its
 * files need a session.
 */
import { createHash } from 'node:crypto'
import type { HttpResponse } from '@ottla/base/http'
import { html, raw } from 'hono/html'
import { PASSWORD_CHALLENGE } from '../responses.ts'

const TEXTS = {
  en: {
    signedOut: 'You have signed out',
    failed: 'Cannot sign you in',
    signingIn: 'Signing in…',
    signIn: 'Sign in',
    again: 'Try again',
    usePassword: 'Use a password',
    needsPassword: 'A password is required',
    useProvider: 'Use single sign-on',
    wrongPassword: 'The user name or the password is missing or wrong',
    stillSignedIn: 'The browser has kept your password. To sign out, close all its windows',
  },
  zh: {
    signedOut: '你已退出登录',
    failed: '无法登录',
    signingIn: '正在登录…',
    signIn: '登录',
    again: '重试',
    usePassword: '使用密码',
    needsPassword: '需要密码',
    useProvider: '使用单点登录',
    wrongPassword: '用户名或密码未填写或不正确',
    stillSignedIn: '浏览器仍保存着你的密码。要退出登录，请关闭它的所有窗口',
  },
}

const STYLE =
  ':root{color-scheme:light dark}body{max-width:36em;margin:20vh auto;padding:0 24px;font:15px/1.5 system-ui,sans-serif}' +
  'h1{font-size:20px}p{overflow-wrap:anywhere}a{margin-right:24px;color:light-dark(#1c6a5c,#74c7b4)}'

/** Requests the further cookies of a large session, one at a time, and one tab after the other (README.md). */
const SCRIPT = `const { parts, next, failed } = document.querySelector('main').dataset
const rest = parts.split(' ')
const store = async () => {
  for (let index = 1; index <= rest.length; index++) {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ rest, index }) }
    const { ok, status } = await fetch('session', request)
    if (!ok) throw new Error('HTTP ' + status)
  }
}
try {
  await (navigator.locks?.request('ottla-session', store) ?? store())
  location.replace(next)
} catch (error) {
  document.querySelector('h1').textContent = failed
  document.querySelector('p').textContent = error.message
}`

export class SignInPages {
  readonly #language: keyof typeof TEXTS
  readonly #url: string
  readonly #hasPasswords: boolean

  /** `url` is the console's, and ends with a slash. */
  constructor(acceptLanguage: string | undefined, { url, hasPasswords }: { url: string; hasPasswords: boolean }) {
    const wanted = (acceptLanguage ?? '').split(',').map((tag) => tag.trim().slice(0, 2).toLowerCase())
    this.#language = wanted.find((tag) => tag === 'en' || tag === 'zh') ?? 'en'
    this.#url = url
    this.#hasPasswords = hasPasswords
  }

  signedOut(): HttpResponse {
    const { signedOut, signIn } = TEXTS[this.#language]
    return this.#page(200, html`<main><h1>${signedOut}</h1>${this.#links(signIn)}</main>`)
  }

  /** `next` is the page that another try opens, relative to the console's URL. */
  failed({ status, message }: { readonly status: number; readonly message: string }, next = ''): HttpResponse {
    const { failed, again } = TEXTS[this.#language]
    return this.#page(
      status,
      html`<main><h1>${failed}</h1><p lang="en">${message}</p>${this.#links(again, next)}</main>`,
    )
  }

  passwordForgotten({ isSignedIn }: { readonly isSignedIn: boolean }): HttpResponse {
    const { signedOut, stillSignedIn, signIn } = TEXTS[this.#language]
    const content = isSignedIn
      ? html`<h1>${stillSignedIn}</h1>`
      : html`<h1>${signedOut}</h1><a href="${this.#url}">${signIn}</a>`
    return this.#page(200, html`<main>${content}</main>`)
  }

  /** Its link requests the same page again. */
  notAdmitted({ status, message }: { readonly status: number; readonly message: string }): HttpResponse {
    const { failed, wrongPassword, again } = TEXTS[this.#language]
    const title = status === 401 ? wrongPassword : failed
    return this.#page(status, html`<main><h1>${title}</h1><p lang="en">${message}</p><a href="">${again}</a></main>`)
  }

  /** Makes the browser ask for a password. It shows the page if the person cancels. */
  passwordPrompt(): HttpResponse {
    const { needsPassword, useProvider } = TEXTS[this.#language]
    const page = this.#page(401, html`<main><h1>${needsPassword}</h1>${this.#links(useProvider)}</main>`)
    return { ...page, headers: { ...page.headers, 'www-authenticate': PASSWORD_CHALLENGE } }
  }

  /** The page that completes a large session with the values of its further cookies, and then opens `page`. */
  signingIn(rest: readonly string[], page: string): HttpResponse {
    const { signingIn, failed, again } = TEXTS[this.#language]
    const next = this.#url + page
    const content = html`<h1>${signingIn}</h1><p lang="en"></p>${this.#links(again, page)}`
    const main = html`<main data-parts="${rest.join(' ')}" data-next="${next}" data-failed="${failed}">${content}</main>`
    return this.#page(200, html`${main}<script type="module">${raw(SCRIPT)}</script>`)
  }

  #links(signIn: string, next = ''): ReturnType<typeof html> {
    const query = next === '' ? '' : `?${new URLSearchParams({ next: `/${next}` })}`
    const password = html`<a href="${this.#url}oidc/password">${TEXTS[this.#language].usePassword}</a>`
    return html`<a href="${this.#url}oidc/sign-in${query}">${signIn}</a>${this.#hasPasswords ? password : ''}`
  }

  #page(status: number, content: ReturnType<typeof html>): HttpResponse {
    const head = '<meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Ottla</title>'
    const sources = `script-src ${hashOf(SCRIPT)}; style-src ${hashOf(STYLE)}; connect-src 'self'`
    const policy = `default-src 'none'; ${sources}; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`
    return {
      status,
      contentType: 'text/html; charset=utf-8',
      headers: { 'content-security-policy': policy },
      body: `<!doctype html><html lang="${this.#language}">${head}<style>${STYLE}</style>${content}</html>`,
    }
  }
}

function hashOf(source: string): string {
  return `'sha256-${createHash('sha256').update(source).digest('base64')}'`
}
