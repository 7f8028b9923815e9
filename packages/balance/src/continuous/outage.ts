/**
 * Decides whether so much of the cluster is gone that copying would only add load and fill the remaining disks. No side
 * effects.
 */

export interface Member {
  readonly id: number
  readonly host: string | undefined
  readonly rack: string | null
  readonly isGone: boolean
}

/**
 * Returns what is gone, or null if the outage is small. `members` are the running brokers, and the others that have
 * replicas.
 */
export function largeOutage(members: readonly Member[]): string | null {
  const isGone = (group: readonly Member[]): boolean => group.every((member) => member.isGone)
  const hostOf = ({ host, id }: Member): string => host ?? `broker ${id}`
  const hosts = [...Map.groupBy(members, hostOf).values()]
  const goneHosts = hosts.filter(isGone).length
  if (goneHosts > 0 && 3 * goneHosts >= hosts.length) return `${goneHosts} of ${hosts.length} hosts`
  const goneBrokers = members.filter((member) => member.isGone).length
  if (goneBrokers > 1 && 3 * goneBrokers >= members.length) return `${goneBrokers} of ${members.length} brokers`
  for (const [rack, group] of Map.groupBy(members, (member) => member.rack)) {
    // A rack with a single machine is only that machine.
    const size = hosts.length === 1 ? group.length : new Set(group.map(hostOf)).size
    if (rack !== null && size > 1 && isGone(group)) return `the whole rack ${rack}`
  }
  return null
}
