/**
 * Pure functions that find the brokers which fail together, because their inter-broker endpoints have the same host
 * (`hostOf`).
 */
import { hostOf, namesAcrossRacks } from '@ottla/base'
import { HOST_ID_STEP } from '@ottla/config'
import { endpointOf, type MetadataImage } from '@ottla/metadata'

/** Returns undefined if the broker has registered no address. Without a controller, the first listener stands in. */
export function hostOfBroker(image: MetadataImage, id: number): string | undefined {
  const broker = image.brokers.get(id)
  if (broker === undefined) return undefined
  const endpoint = endpointOf(broker, image.controllerListener ?? '') ?? broker.listeners[0]
  return endpoint && hostOf(endpoint)
}

/**
 * Returns a function that names the failure domain of a broker, which is its host. If the whole cluster is on one host,
 * only the failure of a process can be survived, so each broker is its own domain. So is a broker whose host name spans
 * racks.
 */
export function failureDomains(image: MetadataImage): (id: number) => string | number {
  const hosts = new Map(image.brokers.keys().map((id) => [id, hostOfBroker(image, id)]))
  const isOneHost = new Set(hosts.values().filter((host) => host !== undefined)).size === 1
  const shared = namesAcrossRacks(Array.from(image.brokers, ([id, { rack }]) => ({ host: hosts.get(id), rack })))
  return (id) => (isOneHost || shared.has(hosts.get(id)) ? id : (hosts.get(id) ?? id))
}

/** The number of failure domains of these brokers. Default: of all registered brokers. */
export function domainCount(image: MetadataImage, ids: readonly number[] = [...image.brokers.keys()]): number {
  return new Set(ids.map(failureDomains(image))).size
}

/**
 * Counts these brokers, but only once for each `brokers.per.host` or pod, whose brokers always restart together. They
 * are recognized by their host and their ids. Other brokers of one host can restart one at a time, which further
 * replicas survive. Default: all registered brokers.
 */
export function independentCount(image: MetadataImage, ids: readonly number[] = [...image.brokers.keys()]): number {
  return new Set(ids.map((id) => firstOfPod(image, id))).size
}

/** Returns the first of the brokers that always restart together with this one, which may be the broker itself. */
export function firstOfPod(image: MetadataImage, id: number): number {
  return hostOfBroker(image, id % HOST_ID_STEP) === hostOfBroker(image, id) ? id % HOST_ID_STEP : id
}

/**
 * Returns the brokers that share a host with a broker in controlled shutdown. The brokers of a host stop together, but
 * each announces its shutdown in its own commit.
 */
export function brokersOnStoppingHosts(image: MetadataImage): ReadonlySet<number> {
  const stopping = [...image.sessions].filter(([, session]) => session.stopping)
  const hosts = new Set(stopping.map(([id]) => hostOfBroker(image, id)))
  return new Set(image.brokers.keys().filter((id) => hosts.has(hostOfBroker(image, id))))
}

/**
 * Counts the partitions that this broker leads, and that have several replicas in one failure domain. Departing
 * replicas are ignored.
 */
export function partitionsSharingHost(image: MetadataImage, leaderId: number): number {
  if (domainCount(image) === image.brokers.size) return 0
  const domainOf = failureDomains(image)
  let count = 0
  for (const { partitions } of image.topicsById.values()) {
    for (const { leader, replicas, removingReplicas = [] } of partitions) {
      if (leader !== leaderId) continue
      const domains = replicas.filter((id) => !removingReplicas.includes(id)).map(domainOf)
      if (new Set(domains).size < domains.length) count++
    }
  }
  return count
}
