/**
 * Reads the committed offsets and lags of many groups. A leader confirms its leadership for each request for end offsets, so the groups
 * share these requests. They share neither a slow coordinator, which would add to their lags, nor the failure of a partition.
 */
import type { Timer } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { type GroupOffset, type GroupPosition, groupPositions, listGroupOffsets, withLags } from '@ottla/client/admin'
import { inParallel } from '../in-parallel.ts'

/** How long a group's commits wait for those of other groups. Records that arrive meanwhile count as lag. */
const LINGER_MS = 250
/** Enough for a shared request to follow a leader that has moved. */
const SHARED_RETRY_MS = 500

interface Committed {
  readonly name: string
  readonly positions: readonly GroupPosition[]
}

/** Returns the result or the error of each group, in the order of the names. */
export async function offsetsOfGroups(
  client: Client,
  names: readonly string[],
  options: { readonly timeoutMs: number },
): Promise<(GroupOffset[] | Error)[]> {
  const results = new Map<string, GroupOffset[] | Error>()
  const lingering: Committed[] = []
  const requests: Promise<ReadonlyMap<string, GroupOffset[]>>[] = []
  let timer: Timer | undefined
  const flush = (): void => {
    timer?.cancel()
    requests.push(sharedLags(client, lingering.splice(0), options))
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

/** Returns no group if any partition fails. */
async function sharedLags(
  client: Client,
  groups: readonly Committed[],
  { timeoutMs }: { readonly timeoutMs: number },
): Promise<ReadonlyMap<string, GroupOffset[]>> {
  const timeout = new AbortController()
  const { signal } = timeout
  const timer = client.ports.timers.after(timeoutMs, () => timeout.abort())
  const positions = groups.map((group) => group.positions)
  try {
    await client.metadata.findAll([...new Set(positions.flat().map(({ topic }) => topic))], { signal })
    const offsets = await withLags(client, positions, { timeoutMs: SHARED_RETRY_MS, signal })
    return new Map(groups.map(({ name }, i) => [name, offsets[i]!]))
  } catch {
    // Each group then asks alone, and gets its own error.
    return new Map()
  } finally {
    timer.cancel()
  }
}
