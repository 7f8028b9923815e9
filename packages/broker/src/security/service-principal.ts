/**
 * The principal with which a service inside a broker acts on its own behalf. The principal lists the resources that the
 * service owns:
 *
 *   Service:NAME?topic=T&transactionalId=I&group=G&operations=A,B
 *
 * The service has all permissions, or the listed operations, on those resources and no others, regardless of ACLs. The
 * name `*` stands for all resources of a type. Authentication always yields a principal of type User, so a connection
 * can get a Service principal only with a broker's signature (handlers/request/forwarded-principal.ts).
 */
import { type AclOperation, operationBit, type ResourceType } from './authorizer.ts'

const PREFIX = 'Service:'

export type OwnedResources = { readonly [Type in ResourceType | 'operations']?: string }

export function servicePrincipal(name: string, owns: OwnedResources): string {
  return `${PREFIX}${name}?${new URLSearchParams(owns)}`
}

export function isService(principal: string): boolean {
  return principal.startsWith(PREFIX)
}

/** Returns the bits of the operations that the service may perform on the resource. */
export function serviceOperations(principal: string, type: ResourceType, name: string): number {
  const owns = new URLSearchParams(principal.slice(principal.indexOf('?')))
  if (!owns.has(type, name) && !owns.has(type, '*')) return 0
  const listed = owns.get('operations')?.split(',') as AclOperation[] | undefined
  return listed?.reduce((bits, operation) => bits | operationBit(operation), 0) ?? ~0
}
