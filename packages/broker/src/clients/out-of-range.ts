/**
 * Finds the group of a consumer that has asked for an offset outside a partition's log. Only the partition's leader sees
 * the request, and only a coordinator knows the consumer's groups, so the leader reports it to all coordinators. A report
 * that fails is not retried.
 */

import type { MetadataImage } from '@ottla/metadata'
import { ReportOutOfRange } from '@ottla/protocol/apis/10072-report-out-of-range.ts'
import { type GroupCoordinator, OFFSETS_TOPIC, type PartitionProgress } from '../coordinator/group/group-coordinator.ts'
import type { BrokerConnections } from '../coordinator/runtime/broker-connections.ts'
import type { ClientTable } from './client-table.ts'
import type { OutOfRangeFetch } from './connection-activity.ts'
import type { EventHistory } from './event-history.ts'

/** The fetches that may wait for one broker, which has one report in flight. */
const WAITING_MAX = 1_000

export interface OutOfRangeOptions {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly clients: Pick<ClientTable, 'groupsOf'>
  readonly groups: Pick<GroupCoordinator, 'progressIn'>
  readonly lines: Pick<BrokerConnections, 'send'>
  readonly events: Pick<EventHistory, 'record'>
}

export class OutOfRangeReports {
  readonly #options: OutOfRangeOptions
  /** Has an entry while a broker's reports are being sent. */
  readonly #waiting = new Map<number, OutOfRangeFetch[]>()

  constructor(options: OutOfRangeOptions) {
    this.#options = options
  }

  /** Called on the partition's leader. */
  report(fetch: OutOfRangeFetch): void {
    const partitions = this.#options.image().topicsByName.get(OFFSETS_TOPIC)?.partitions ?? []
    for (const id of new Set(partitions.map(({ leader }) => leader))) {
      const waiting = this.#waiting.get(id)
      if (waiting === undefined) void this.#send(id, [fetch])
      else if (waiting.length < WAITING_MAX) waiting.push(fetch)
    }
  }

  /** Called on a coordinator. */
  receive(fetches: readonly OutOfRangeFetch[]): void {
    const found = fetches.flatMap((fetch) => this.#groupsOf(fetch).map((name) => ({ ...fetch, name })))
    const alike = Map.groupBy(found, ({ name, principal, clientId, address, offset, nearestOffset }) =>
      JSON.stringify([name, principal, clientId, address, offset < nearestOffset]),
    )
    for (const own of alike.values()) {
      const { name, principal, clientId, address, offset, nearestOffset } = own[0]!
      const partitions = own.map(({ topic, partition, offset: fromOffset, nearestOffset: toOffset }) => {
        return { topic, partition, fromOffset, toOffset }
      })
      const offsets = own.reduce((sum, one) => sum + Math.abs(one.nearestOffset - one.offset), 0)
      const cause = offset < nearestOffset ? 'records-missed' : 'offset-beyond-end'
      const client = { clientId, clientHost: `/${address}` }
      this.#options.events.record({ cause, name, client, principal, partitions, offsets })
    }
  }

  /** Programs on one host may share a client id, so only the groups that fit the fetch best are blamed. */
  #groupsOf(fetch: OutOfRangeFetch): string[] {
    const { clients, groups } = this.#options
    const fits = Map.groupBy(clients.groupsOf(fetch, fetch.topic), (id) => fitOf(groups.progressIn(id, fetch), fetch))
    return FITS.map((fit) => fits.get(fit)).find((found) => found !== undefined) ?? []
  }

  async #send(id: number, waiting: OutOfRangeFetch[]): Promise<void> {
    const { brokerId, lines } = this.#options
    this.#waiting.set(id, waiting)
    // The other partitions of the same response follow in this turn.
    await Promise.resolve()
    while (waiting.length > 0) {
      const fetches = waiting.splice(0)
      if (id === brokerId) this.receive(fetches)
      else await lines.send(id, ReportOutOfRange, { fetches }).catch(() => {})
    }
    this.#waiting.delete(id)
  }
}

/** From the best to the worst. */
const FITS = ['resumes', 'stopped-there', 'overtaken', 'uncommitted'] as const

/** Returns null if the group cannot have lost its position, as when it has only sought back. */
function fitOf(progress: PartitionProgress | null, fetch: OutOfRangeFetch): (typeof FITS)[number] | null {
  if (progress === null) return null
  const { committed, isStopped } = progress
  const { offset, nearestOffset } = fetch
  if (committed === offset) return isStopped ? 'stopped-there' : 'resumes'
  if (isStopped) return null
  if (committed < 0) return 'uncommitted'
  return (offset < nearestOffset ? committed < offset : committed > nearestOffset) ? 'overtaken' : null
}
