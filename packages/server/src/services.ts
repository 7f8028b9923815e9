/**
 * The list of services. README.md shows how to add one. This file is loaded at every startup, so it imports each
 * service lazily.
 */
import type { OwnedResources } from '@ottla/broker/service-principal'
import type { Service } from '@ottla/service'
import type { AccessPolicy } from '@ottla/service/host'

export interface ServiceEntry {
  /**
   * The service's name, a noun in lower case. It is the prefix of its settings and metrics, and the argument of
   * `ottla serve`.
   */
  readonly name: string
  /**
   * The path at which `ottla start` serves the service, such as `/registry`. The service at `/` receives all unmatched
   * requests.
   */
  readonly path: string
  /** Restricts the service to subpaths that match this pattern, so that it can share `path` with another service. */
  readonly only?: RegExp
  /**
   * Who may use the service, and which request bodies it accepts. The default is the console's rules, with JSON bodies.
   */
  readonly access?: AccessPolicy
  /**
   * The names of the service's settings without the prefix. They are listed so that a misspelt setting fails startup.
   * Every service also has `token` and `allow.anonymous`.
   */
  readonly settings?: readonly string[]
  /** The resources that the service's own client may use in `ottla start`. If omitted, that client has no identity. */
  readonly owns?: OwnedResources
  /** The settings of other services that this service also reads. The service receives them under their full names. */
  readonly sharedSettings?: readonly string[]
  /**
   * Whether producers and consumers depend on the service. If so, every listener serves it, and its thread parses the
   * connections that begin with a request to it. If not, its thread has a lower CPU priority than the broker.
   */
  readonly isOnDataPath?: boolean
  readonly load: () => Promise<{ readonly service: Service }>
}

const REGISTRY_SETTINGS = ['schema.registry.url', 'schema.registry.user.info', 'schema.registry.token']
const SIGN_IN_SETTINGS = [
  'url',
  'oidc.issuer',
  'oidc.client.id',
  'oidc.client.secret',
  'oidc.client.auth.method',
  'oidc.scope',
  'oidc.authorization.parameters',
  'oidc.logout.url',
  'oidc.required.claims',
]
const CONSOLE_SETTINGS = [
  'read.only',
  'shared.changes',
  'masked.fields',
  'shown.fields',
  ...SIGN_IN_SETTINGS,
  ...REGISTRY_SETTINGS,
]

const GATEWAY: ServiceEntry = {
  name: 'gateway',
  path: '/',
  only: /^\/(?:topics\/[^/]+\/records|queues\/.*|openapi\.json)$/,
  access: { bodies: 'any', isForWebApps: true, callersMax: 2_000 },
  settings: ['allowed.origins', 'jwt.secret', 'jwt.user.info', 'read.only', ...REGISTRY_SETTINGS],
  sharedSettings: ['masked.fields', 'shown.fields', 'read.only', 'token'].map((name) => `console.${name}`),
  isOnDataPath: true,
  load: () => import('@ottla/gateway'),
}

const REGISTRY_BODIES = [
  'application/vnd.schemaregistry.v1+json',
  'application/vnd.schemaregistry+json',
  'application/json',
  'application/octet-stream',
]

export const SERVICES: readonly ServiceEntry[] = [
  { name: 'console', path: '/', settings: CONSOLE_SETTINGS, load: () => import('@ottla/console') },
  {
    name: 'registry',
    path: '/registry',
    access: { anonymous: 'clients', bodies: REGISTRY_BODIES },
    // Other schema registry implementations use the group `schema-registry`. This service only checks whether that
    // group has members.
    owns: { topic: '_schemas', transactionalId: 'ottla-registry', group: 'schema-registry' },
    isOnDataPath: true,
    load: () => import('@ottla/registry'),
  },
  GATEWAY,
]

/** The continuous balancer has no path, so it is not among the SERVICES. host/balancer-host.ts drives it. */
export const BALANCER: ServiceEntry = {
  name: 'balancer',
  path: '',
  owns: { cluster: '*', topic: '*', operations: 'describe,describeConfigs,alter,alterConfigs' },
  load: () => import('./host/balancer-service.ts'),
}

/**
 * Judges the health for the metrics. It has no path either, and host/health-monitor.ts drives it. It reads records for
 * their timestamps.
 */
export const HEALTH: ServiceEntry = {
  name: 'health',
  path: '',
  owns: { cluster: '*', topic: '*', group: '*', transactionalId: '*', operations: 'describe,describeConfigs,read' },
  load: () => import('./host/health-service.ts'),
}

/** The names of all service settings, including their prefix. */
export function settingNames({ name, settings = [], sharedSettings = [] }: ServiceEntry): string[] {
  return [...['token', 'allow.anonymous', ...settings].map((setting) => `${name}.${setting}`), ...sharedSettings]
}

/** Returns the service's configured settings, keyed by name without the prefix. */
export function settingsOf(entry: ServiceEntry, lookUp: (name: string) => string | null): Record<string, string> {
  const prefix = `${entry.name}.`
  const found = settingNames(entry).map((name) => [
    name.startsWith(prefix) ? name.slice(prefix.length) : name,
    lookUp(name),
  ])
  return Object.fromEntries(found.filter(([, value]) => value !== null))
}

/** The settings that close all services of a port to anonymous callers. */
export const TOKEN_SETTINGS = SERVICES.flatMap(settingNames).filter((name) => /^\w+\.(?:token|jwt\.secret)$/.test(name))

/**
 * Returns the service for a URL, and the rest of the URL, which is not decoded. The longest path wins, and then a
 * service with `only`.
 */
export function serviceAt(
  services: readonly ServiceEntry[],
  url: string,
): { readonly service: ServiceEntry; readonly url: string } | null {
  const rank = ({ path, only }: ServiceEntry): number => 2 * path.length + Number(only !== undefined)
  let found: ReturnType<typeof serviceAt> = null
  for (const service of services) {
    const isRoot = service.path === '/'
    const rest = isRoot ? url : url.slice(service.path.length)
    if (!isRoot && !(url.startsWith(service.path) && /^([/?]|$)/.test(rest))) continue
    if (service.only?.test(rest.split('?', 1)[0]!) === false) continue
    if (found === null || rank(service) > rank(found.service)) found = { service, url: rest.replace(/^\/?/, '/') }
  }
  return found
}
