/**
 * The principal with which a service inside a broker acts on its own behalf. The principal lists the resources that the service owns:
 *
 *   Service:NAME?topic=T&transactionalId=I&group=G
 *
 * The service has all permissions on those resources and no others, regardless of ACLs. Authentication always yields a principal of type
 * User, so a connection can get a Service principal only with a broker's signature (handlers/request/forwarded-principal.ts).
 */
import type { ResourceType } from './authorizer.ts'

const PREFIX = 'Service:'

export type OwnedResources = { readonly [Type in ResourceType]?: string }

export function servicePrincipal(name: string, owns: OwnedResources): string {
  return `${PREFIX}${name}?${new URLSearchParams(owns)}`
}

export function isService(principal: string): boolean {
  return principal.startsWith(PREFIX)
}

export function isOwnedBy(principal: string, type: ResourceType, name: string): boolean {
  return new URLSearchParams(principal.slice(principal.indexOf('?'))).has(type, name)
}
