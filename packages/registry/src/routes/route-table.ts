/** All routes of the API. The reference is generated from this table. */
import { REGISTRY_ROUTES, SETTING_ROUTES } from './admin-routes.ts'
import type { Route } from './call.ts'
import { SCHEMA_ROUTES } from './schema-routes.ts'
import { SUBJECT_ROUTES } from './subject-routes.ts'

export const ROUTES: readonly Route[] = [...SUBJECT_ROUTES, ...SCHEMA_ROUTES, ...SETTING_ROUTES, ...REGISTRY_ROUTES]

/**
 * Returns the paths that select a route: with and without its optional subject, a context prefix, and a trailing slash.
 */
export function pathsOf(route: Route): string[] {
  const { path } = route
  if (path === '/') return [path]
  const plain = path.endsWith('?') ? [path.slice(0, path.lastIndexOf('/')), path.slice(0, -1)] : [path]
  const prefixes = REGISTRY_ROUTES.includes(route) ? [''] : ['', '/contexts/:context']
  return prefixes.flatMap((prefix) => plain.flatMap((one) => [prefix + one, `${prefix + one}/`]))
}
