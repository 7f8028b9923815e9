/**
 * Returns the host of a broker, given its inter-broker endpoint. Brokers with the same result fail together. The name is not resolved, so
 * two names of one machine count as two hosts.
 */
export function hostOf({ host }: { readonly host: string }): string {
  return host.toLowerCase().replace(/^\[|\]$|\.$/g, '')
}
