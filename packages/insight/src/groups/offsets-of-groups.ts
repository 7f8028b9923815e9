/**
 * Reads the committed offsets and lags of many groups. A leader confirms its leadership for each request for end
 * offsets, so the groups share these requests. They share neither a slow coordinator, which would add to their lags,
 * nor the failure of a partition.
 */
import { inParallel } from '@ottla/base'
import type { Timer } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { type GroupOffset, type GroupPosition, groupPositions, listGroupOffsets, withLags } from '@ottla/client/admin'
import { RequestTimeoutError } from '@ottla/client/errors'

/** How long a group's commits wait for those of other groups. Records that arrive meanwhile count as lag. */
const LINGER_MS = 250
/** Enough for a shared request to follow a leader that has moved. */
const SHARED_RETRY_MS = 500

interface Committed {
  readonly name: string
  readonly positions: readonly GroupPosition[]
}

/**
 * Returns the result or the error of each group, in the order of the names. A group's offsets are in no particular
 * order.
 */
export async function offsetsOfGroups(
  client: Client,
  names: readonly string[],
  options: { readonly timeoutMs: number },
): Promise<(GroupOffset[] | Error)[]> {
  const results = new Map<string, GroupOffset[] | Error>()
  const lingering: Committed[] = []
  const requests: Promise<ReadonlyMap<string, GroupOffset[] | Error>>[] = []
  let timer: Timer | undefined
  const flush = (): void => {
    timer?.cancel()
    requests.push(sharedLags(client, lingering.splice(0)))
  }
  await inParallel(names, async (name) => {
    const positions = await groupPositions(client, name, options).catch((error: Error) => error)
    if (!Array.isArray(positions)) results.set(name, positions)
    else if (lingering.push({ name, positions }) === 1) timer = client.ports.timers.after(LINGER_MS, flush)
  })
  flush()
  for (const found of await Promise.all(requests)) for (const [name, offsets] of found) results.set(name, offsets)
  const readAlone = (name: string) => listGroupOffsets(client, name, options).catch((error: Error) => error)
  return await inParallel(names, async (name) => results.get(name) ?? (await readAlone(name)))
}

/**
 * Asks each leader once. If that fails, the leader's groups are left out, so that each asks alone and gets its own
 * error. A timeout is shared, because asking again would double the wait.
 */
async function sharedLags(
  client: Client,
  groups: readonly Committed[],
): Promise<ReadonlyMap<string, GroupOffset[] | Error>> {
  const rows = groups.flatMap(({ name, positions }) => positions.map((position) => ({ name, position })))
  // This only saves a request for each topic: `withLags` looks up those that are missing.
  await client.metadata.findAll([...new Set(rows.map(({ position }) => position.topic))]).catch(() => {})
  const byLeader = Map.groupBy(
    rows,
    ({ position }) => client.metadata.leader(position.topic, position.partition)?.leaderId,
  )
  const found = new Map(groups.map(({ name }): [string, GroupOffset[]] => [name, []]))
  const errors = new Map<string, Error>()
  const ask = async (led: typeof rows): Promise<void> => {
    try {
      const positions = led.map(({ position }) => [position])
      const offsets = await withLags(client, positions, { timeoutMs: SHARED_RETRY_MS })
      for (const [i, { name }] of led.entries()) found.get(name)?.push(...offsets[i]!)
    } catch (error) {
      for (const { name } of led) found.delete(name)
      if (error instanceof RequestTimeoutError) for (const { name } of led) errors.set(name, error)
    }
  }
  await Promise.all(byLeader.values().map(ask))
  return new Map<string, GroupOffset[] | Error>([...found, ...errors])
}
