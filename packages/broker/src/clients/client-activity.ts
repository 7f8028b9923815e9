/**
 * Remembers which clients have written and read which topics on this broker, and knows since when that memory is
 * complete. It finds the recorder of each connection, and leaves out the cluster's own traffic. See README.md.
 */
import { Counter, truncatedText } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { MetadataImage } from '@ottla/metadata'
import { isService } from '../security/service-principal.ts'
import { type ClientName, ClientTable } from './client-table.ts'
import { ConnectionActivity, NAME_LENGTH_MAX, type SharedActivity } from './connection-activity.ts'

/** The limit on the entries, unless the broker's memory calls for a lower one. */
export const CLIENT_ENTRIES_MAX = 20_000
const SOFTWARE_LENGTH_MAX = 64
/** The software name and version of a connection whose client has sent none. */
const UNNAMED = 'unknown'
/** The client id with which a broker writes dead letters to another broker. */
const BROKER_CLIENT_ID = /^broker-\d+-coordinators$/

/** The part of a request's context that identifies its sender. */
export interface Sender {
  readonly connectionId: number
  readonly closed: AbortSignal
  readonly receivedMs: number
  readonly brokerId: number | null
  readonly principal: string
  readonly clientId: string
  readonly clientAddress: string
  readonly clientSoftwareName: string
  readonly clientSoftwareVersion: string
}

export interface ClientActivityOptions {
  readonly clock: Clock
  readonly image: () => MetadataImage
  readonly entriesMax?: number
  /** Whether the broker has an authorizer. Without one, other brokers need not prove that they are brokers. */
  readonly controlsAccess?: boolean
  readonly onOutOfRange?: SharedActivity['onOutOfRange']
}

/** The identity that a connection had at its last request. */
interface Connection extends Omit<ClientName, 'clientId'> {
  /** Truncated, unlike the other fields, which the connection holds anyway. */
  readonly clientId: string
  /** Null for the cluster's own traffic. */
  readonly activity: ConnectionActivity | null
}

export class ClientActivity implements SharedActivity {
  readonly table: ClientTable
  readonly image: () => MetadataImage
  readonly unsafeWrites = [new Counter(), new Counter()] as const
  readonly onOutOfRange: SharedActivity['onOutOfRange']
  readonly startedMs: number
  /** The broker that was last unregistered. What it remembered is lost. */
  removedBroker: { readonly id: number; readonly atMs: number } | null = null
  readonly #options: ClientActivityOptions
  readonly #connections = new Map<number, Connection>()
  #brokers: MetadataImage['brokers'] = new Map()

  constructor(options: ClientActivityOptions) {
    this.#options = options
    this.table = new ClientTable(options.entriesMax ?? CLIENT_ENTRIES_MAX)
    this.image = options.image
    this.onOutOfRange = options.onOutOfRange
    this.startedMs = options.clock.monotonicMs()
  }

  /** Returns the recorder for a request, or null if the request is the cluster's own. */
  of(sender: Sender): ConnectionActivity | null {
    if (sender.brokerId !== null) return null
    const known = this.#connections.get(sender.connectionId)
    const { activity } = known !== undefined && isSameSender(known, sender) ? known : this.#identify(sender)
    if (activity !== null) activity.nowMs = sender.receivedMs
    return activity
  }

  closesIdle(connectionId: number): void {
    this.#connections.get(connectionId)?.activity?.closesIdle(this.#options.clock.monotonicMs())
  }

  publish({ brokers }: Pick<MetadataImage, 'brokers'>): void {
    for (const id of this.#brokers.keys()) {
      if (!brokers.has(id)) this.removedBroker = { id, atMs: this.#options.clock.monotonicMs() }
    }
    this.#brokers = brokers
  }

  /** Called for the first request of a connection, and when its identity has changed, as a proxy's client id can. */
  #identify(sender: Sender): Connection {
    const { connectionId, closed, principal, clientAddress: address } = sender
    const clientId = truncatedText(sender.clientId, NAME_LENGTH_MAX)
    const isOwn = isService(principal) || (this.#options.controlsAccess !== true && BROKER_CLIENT_ID.test(clientId))
    const activity = isOwn ? null : new ConnectionActivity(nameOf(sender, clientId), this)
    const { clientSoftwareName: softwareName, clientSoftwareVersion: softwareVersion } = sender
    const connection = { principal, clientId, address, softwareName, softwareVersion, activity }
    if (closed.aborted) {
      activity?.close()
      return connection
    }
    const previous = this.#connections.get(connectionId)
    if (previous === undefined) closed.addEventListener('abort', () => this.#close(connectionId))
    else previous.activity?.close()
    this.#connections.set(connectionId, connection)
    return connection
  }

  #close(connectionId: number): void {
    this.#connections.get(connectionId)!.activity?.close()
    this.#connections.delete(connectionId)
  }
}

function isSameSender(known: Connection, sender: Sender): boolean {
  const { clientId } = known
  return (
    (clientId.length === NAME_LENGTH_MAX ? sender.clientId.startsWith(clientId) : sender.clientId === clientId) &&
    sender.principal === known.principal &&
    sender.clientAddress === known.address &&
    sender.clientSoftwareName === known.softwareName &&
    sender.clientSoftwareVersion === known.softwareVersion
  )
}

function nameOf(sender: Sender, clientId: string): ClientName {
  const software = (text: string): string => (text === UNNAMED ? '' : truncatedText(text, SOFTWARE_LENGTH_MAX))
  return {
    principal: truncatedText(sender.principal, NAME_LENGTH_MAX),
    clientId,
    address: sender.clientAddress,
    softwareName: software(sender.clientSoftwareName),
    softwareVersion: software(sender.clientSoftwareVersion),
  }
}
