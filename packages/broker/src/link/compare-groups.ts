/** Compares the committed offsets of the groups of both clusters. */
import { listShareOffsets } from '@ottla/client/admin/share-group-offsets.ts'
import type { GroupListing } from '@ottla/client/admin.ts'
import { Coordinator } from '@ottla/client/coordinator.ts'
import type { ComparedLog } from './compare-records.ts'
import { type ComparedClusters, compareEach, type Finding, NO_ACTION } from './compared-clusters.ts'
import type { OwnGroups } from './link-settings.ts'
import { committedIn, placeOf } from './mirrored-offsets.ts'

export interface ComparedGroups {
  readonly groups: readonly GroupListing[]
  readonly logs: readonly ComparedLog[]
  readonly isMirror: (topic: string) => boolean
  readonly ownGroups: OwnGroups
}

const SET_OFFSETS = 'set the offsets here (ottla group reset-offsets)'

/** Returns how many groups have offsets in the compared logs. */
export async function compareGroups(clusters: ComparedClusters, compared: ComparedGroups): Promise<number> {
  const { source, own, bounds, differences } = clusters
  const logs = new Map(compared.logs.map((log) => [placeOf(log), log]))
  if (logs.size === 0) return 0
  let count = 0
  const compare = async ({ groupId, type }: GroupListing): Promise<void> => {
    const name = `group:${groupId}`
    if (type === 'share') {
      const offsets = await listShareOffsets(new Coordinator(source, groupId), bounds)
      if (offsets?.every((row) => !logs.has(placeOf(row)))) return
      const reason = 'A link does not copy the offsets of share groups'
      const remedy = `Let the group finish its records in the source, and ${SET_OFFSETS} after the promotion`
      return differences.add(name, { status: 'different', reason, remedy })
    }
    const theirs = (await committedIn(new Coordinator(source, groupId), bounds)).filter((row) => logs.has(placeOf(row)))
    if (theirs.length === 0) return
    count++
    const rows = (await committedIn(new Coordinator(own, groupId), bounds)).filter((row) => logs.has(placeOf(row)))
    const ours = new Map(rows.map((row) => [placeOf(row), row]))
    for (const row of theirs) {
      const place = placeOf(row)
      const offsets = { there: row.offset, here: ours.get(place)?.offset }
      const finding = findingOf(compared, { groupId, log: logs.get(place)!, ...offsets })
      if (finding !== null) differences.add(name, finding)
      ours.delete(place)
    }
    for (const { topic, partition } of ours.values().filter((row) => compared.isMirror(row.topic))) {
      const reason = `The group has an offset of ${topic}-${partition} only here`
      differences.add(name, { status: 'note', reason, remedy: NO_ACTION })
    }
  }
  await compareEach(clusters, compared.groups, { nameOf: ({ groupId }) => `group:${groupId}`, compare })
  return count
}

interface Offsets {
  readonly groupId: string
  readonly log: ComparedLog
  readonly there: number
  readonly here: number | undefined
}

function findingOf({ isMirror, ownGroups }: ComparedGroups, { groupId, log, there, here }: Offsets): Finding | null {
  // An offset beyond the end of the log is copied as its end.
  const wanted = Math.min(there, log.theirs.end)
  if (here === wanted || here === there) return null
  const reason = `The offset of ${log.topic}-${log.partition} is ${there} in the source and ${here ?? 'missing'} here`
  if (!isMirror(log.topic)) {
    // The group continues here after a promotion.
    if (here !== undefined && here > wanted) return null
    return { status: 'different', reason, remedy: `Stop its consumers in the source, and ${SET_OFFSETS}` }
  }
  const follow = 'To follow the source, stop its consumers here and delete its offsets (ottla group delete-offsets)'
  if (ownGroups.has(groupId, log.topic)) {
    return { status: 'different', reason: `${reason}, where the group has consumed the topic`, remedy: follow }
  }
  return { status: 'pending', reason, remedy: `Stop its consumers, and wait for the link. ${follow}` }
}
