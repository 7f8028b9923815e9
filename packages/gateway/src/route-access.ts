/** Decides whether an admitted caller may use a route. The brokers then apply the ACLs of the caller's user. */
import { permits } from '@ottla/client/gateway-token'
import { type Caller, HttpError, type ServiceSettings } from '@ottla/service'
import type { RouteDefinition } from './route.ts'

/**
 * Returns the access check. By default the gateway is read-only if the console is, because both APIs are served on the
 * same port.
 */
export function accessCheck(
  settings: Pick<ServiceSettings, 'text' | 'boolean'>,
): (route: RouteDefinition, target: Pick<Caller, 'grant'> & { readonly name: string }) => void {
  const isReadOnly = settings.boolean(settings.text('read.only') === null ? 'console.read.only' : 'read.only')
  return ({ method, operation }, { name, grant }) => {
    if (grant !== null && !permits(grant, [operation, name]))
      throw new HttpError(403, `The scope of the token lacks ${operation}:${name}`)
    if (isReadOnly && method !== 'GET')
      throw new HttpError(403, 'The gateway is read-only: set gateway.read.only=false to allow this request')
  }
}
