/**
 * Returns the host of a broker, given its inter-broker endpoint. Brokers with the same result fail together. The name
 * is not resolved, so two names of one machine count as two hosts.
 */
export function hostOf({ host }: { readonly host: string }): string {
  return host.toLowerCase().replace(/^\[|\]$|\.$/g, '')
}

/**
 * Returns the host names that brokers in different racks share. Such a name is that of a load balancer, so it says
 * nothing about failures.
 */
export function namesAcrossRacks(
  brokers: readonly { readonly host?: string | undefined; readonly rack: string | null }[],
): ReadonlySet<string | undefined> {
  const racks = new Map(brokers.map(({ host, rack }) => [host, rack]))
  return new Set(brokers.filter(({ host, rack }) => racks.get(host) !== rack).map(({ host }) => host))
}
