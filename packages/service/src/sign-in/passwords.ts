/**
 * Signs out a browser that has entered a password, and shows it pages instead of JSON when it is not admitted.
 *
 * A browser sends a password until it is closed, and has no function that forgets it. But it keeps only one for each
 * realm. So the page requests `/sign-out` with a placeholder, which is accepted only there. Everywhere else the
 * placeholder stands for no credentials, and the browser asks for new ones.
 */
import type { HttpResponse } from '@ottla/base/http'
import { HttpError, httpErrorOf } from '../http-error.ts'
import { errorResponse, withHeaders } from '../responses.ts'
import type { ServiceRequest } from '../service-config.ts'

/** The console's pages have the same user and password. */
const PLACEHOLDER = `Basic ${btoa('signed-out:signed-out')}`

/** Returns null for a request that does not belong to the sign-out. The responses disclose and change nothing. */
export function signOutResponse(request: ServiceRequest, service: string): Promise<HttpResponse> | HttpResponse | null {
  if (service !== 'console' || request.method !== 'GET') return null
  if (request.url === '/sign-out') {
    if (request.headers['authorization'] !== PLACEHOLDER)
      return errorResponse(new HttpError(401, 'Send the placeholder'))
    return withHeaders({ status: 200, contentType: 'text/plain', body: '' })
  }
  if (request.url !== '/signed-out') return null
  const isSignedIn = withoutPlaceholder(request).headers['authorization'] !== undefined
  return pagesFor(request).then((pages) => withHeaders(pages.passwordForgotten({ isSignedIn })))
}

export function withoutPlaceholder(request: ServiceRequest): ServiceRequest {
  if (request.headers['authorization'] !== PLACEHOLDER) return request
  const { authorization: _, ...headers } = request.headers
  return { ...request, headers }
}

/** Like `errorResponse`, but with a page for a browser that cannot open the console. */
export async function failureResponse(
  error: unknown,
  { request, service }: { readonly request: ServiceRequest; readonly service: string },
): Promise<HttpResponse> {
  const response = errorResponse(error)
  const { method, url, headers } = request
  const isPage = method === 'GET' && !url.startsWith('/api/') && headers['accept']?.includes('text/html') === true
  if (service !== 'console' || !isPage) return response
  const page = (await pagesFor(request)).notAdmitted(httpErrorOf(error))
  return { ...page, headers: { ...response.headers, ...page.headers } }
}

async function pagesFor({ headers }: ServiceRequest) {
  const { SignInPages } = await import('./sign-in-pages.ts')
  return new SignInPages(headers['accept-language'], { url: './', hasPasswords: true })
}
