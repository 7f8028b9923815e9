/** Finds the route of a request, calls it, and makes JSON of what it returns. Has the list of all routes. */
import type { HttpAnswer } from '@ottla/base/network/http-server.ts'
import { ACCESS_ROUTES } from './access-routes.ts'
import { CLUSTER_ROUTES } from './cluster-routes.ts'
import { ApiFailure } from '@ottla/service/http-error.ts'
import { GROUP_ROUTES } from './group-routes.ts'
import { openApi } from './openapi.ts'
import { RECORD_ROUTES } from './record-routes.ts'
import type { ApiContext, Route } from './route.ts'
import { TOPIC_ROUTES } from './topic-routes.ts'

export const ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/openapi.json',
    summary: 'This description',
    answer: async () => openApi(ROUTES),
  },

  ...CLUSTER_ROUTES,
  ...TOPIC_ROUTES,
  ...RECORD_ROUTES,
  ...GROUP_ROUTES,
  ...ACCESS_ROUTES,
]

export interface ApiRequest {
  readonly method: string
  /** Behind `/api/v1`. */
  readonly path: string
  readonly query: URLSearchParams
  readonly body: Uint8Array
}

/** Rejects with ApiFailure or an error of the client library. */
export async function answerApi(request: ApiRequest, context: ApiContext): Promise<HttpAnswer> {
  const { route, parts } = routeOf(request)
  if (context.readOnly && route.method !== 'GET' && route.changes !== false) {
    throw new ApiFailure(403, 'This console changes nothing: it is in read-only mode')
  }
  const part = (name: string): string => parts[name] ?? ''
  const answer = route.answer({ part, query: request.query, body: jsonOf(request.body) }, context)
  if (Symbol.asyncIterator in answer) {
    return { status: 200, contentType: 'application/x-ndjson', body: await begun(answer) }
  }
  // A change that has failed may be carried out in part, or later.
  const value = await answer.finally(() => {
    if (route.method !== 'GET') context.memory.forget()
  })
  if (value === undefined) return { status: 204, contentType: 'application/json', body: '' }
  return { status: 200, contentType: 'application/json', body: JSON.stringify(value) }
}

function routeOf({ method, path }: ApiRequest): { route: Route; parts: Record<string, string> } {
  const segments = path.split('/')
  const matching = ROUTES.map((route) => ({ route, parts: partsOf(route.path.split('/'), segments) }))
  const found = matching.flatMap(({ route, parts }) => (parts === null ? [] : [{ route, parts }]))
  const asked = method === 'HEAD' ? 'GET' : method
  const one = found.find(({ route }) => route.method === asked)
  if (one !== undefined) return one
  if (found.length === 0) throw new ApiFailure(404, `There is no ${path}; /api/v1/openapi.json describes what there is`)
  const allow = found.map(({ route }) => route.method)
  throw new ApiFailure(405, `${path} answers to ${allow.join(', ')}`, { allow })
}

/** Null if the path is another one. */
function partsOf(pattern: readonly string[], segments: readonly string[]): Record<string, string> | null {
  if (pattern.length !== segments.length) return null
  const parts: Record<string, string> = {}
  for (const [i, wanted] of pattern.entries()) {
    const segment = segments[i]!
    if (wanted.startsWith('{')) parts[wanted.slice(1, -1)] = decoded(segment)
    else if (wanted !== segment) return null
  }
  return parts
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    throw new ApiFailure(400, `"${segment}" is not percent-encoded UTF-8`)
  }
}

function jsonOf(body: Uint8Array): unknown {
  if (body.length === 0) return null
  try {
    return JSON.parse(Buffer.from(body).toString())
  } catch (error) {
    throw new ApiFailure(400, `The body is not JSON: ${(error as Error).message}`)
  }
}

/**
 * An error before the first line gets a status of its own. This is no generator, as one that nobody has read would not end the lines
 * when the browser leaves.
 */
export async function begun(lines: AsyncIterable<string>): Promise<AsyncIterable<string>> {
  const iterator = lines[Symbol.asyncIterator]()
  let first: IteratorResult<string> | null = await iterator.next()
  const next = async (): Promise<IteratorResult<string>> => {
    const line = first
    first = null
    return line ?? (await iterator.next())
  }
  const end = async (): Promise<IteratorResult<string>> => {
    await iterator.return?.()
    return { done: true, value: undefined }
  }
  return { [Symbol.asyncIterator]: () => ({ next, return: end }) }
}
