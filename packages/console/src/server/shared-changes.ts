/**
 * Decides which changes the console makes with credentials that all its users share: its token, its client certificate,
 * or those of an external registry. An operator who set them for one purpose must not find them used for another after
 * an upgrade, so every kind of change since 0.4.0 needs `console.shared.changes`. A user with credentials of its own is
 * limited by its ACLs instead.
 */
import { HttpError, type ServiceSettings } from '@ottla/service'
import type { Route } from './api/route.ts'

const KINDS = ['acls', 'users', 'quotas', 'moves', 'schemas', 'listeners']
/**
 * The first segments of the paths whose changes need no setting. Those of a new path are locked until it gets a kind.
 */
const ALWAYS_ALLOWED = ['topics', 'groups', 'brokers']
/**
 * The broker settings that open ports and decide whom they trust. The route for broker settings is older than their
 * changes.
 */
const OF_LISTENERS = /^(?:(?:advertised\.)?listeners$|listener\.)/

export interface Sharing {
  /** Whether the caller has no identity of its own at the brokers. */
  readonly isCallerShared: boolean
  readonly isRegistryShared: boolean
}

export class SharedChanges {
  readonly #allowed: readonly string[]

  /** Throws if the setting names an unknown kind. */
  constructor(settings: Pick<ServiceSettings, 'text'>) {
    this.#allowed = (settings.text('shared.changes') ?? '').split(/[\s,]+/).filter((kind) => kind !== '')
    const unknown = this.#allowed.find((kind) => !KINDS.includes(kind))
    if (unknown !== undefined)
      throw new Error(`Invalid console.shared.changes: "${unknown}" is not one of ${KINDS.join(', ')}`)
  }

  lockedKinds(sharing: Sharing): string[] {
    return KINDS.filter((kind) => this.#isLocked(kind, sharing))
  }

  /**
   * Throws HttpError if the route is locked. So are the previews of a locked change, because they use the same
   * credentials.
   */
  require({ method, path }: Pick<Route, 'method' | 'path'>, sharing: Sharing): void {
    const section = path.split('/')[1]!
    const kind = section === 'subjects' || section === 'registry' ? 'schemas' : section
    if (method !== 'GET' && !ALWAYS_ALLOWED.includes(kind) && this.#isLocked(kind, sharing)) throw lockedError(kind)
  }

  #isLocked(kind: string, { isCallerShared, isRegistryShared }: Sharing): boolean {
    return (isCallerShared || (isRegistryShared && kind === 'schemas')) && !this.#allowed.includes(kind)
  }
}

/** Throws HttpError if the change of one of these broker settings is among the locked kinds. */
export function requireBrokerSettings(names: readonly string[], locked: readonly string[]): void {
  if (locked.includes('listeners') && names.some((name) => OF_LISTENERS.test(name))) throw lockedError('listeners')
}

function lockedError(kind: string): HttpError {
  const advice = `To allow it, add "${kind}" to console.shared.changes`
  return new HttpError(403, `This change would use credentials that all users of the console share. ${advice}`)
}
