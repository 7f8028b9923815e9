/** Bugs that remove a stray without proof, or keep one despite it. Pure data; see bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const RULES = 'broker/src/partition/storage/stray-rules.ts'

function bug(name: string, what: string, edit: Edit): PlantedBug {
  return { name, focus: 'strays', what, edits: [edit] }
}

export const STRAY_BUGS: readonly PlantedBug[] = [
  bug('absence-proves-deletion', 'A broker removes the copy of a topic that restored metadata lacks', {
    file: RULES,
    from: 'topic === undefined && image.tombstones.has(topicId)',
    to: 'topic === undefined',
  }),
  bug('restore-proves-move', 'A broker removes the copy of a partition that restored metadata places elsewhere', {
    file: RULES,
    from: 'markedSince, revisionOffset, uncleanElectionRevision',
    to: 'markedSince, uncleanElectionRevision',
  }),
  bug('unclean-election-proves-move', 'A broker removes the copy that an unclean election has bypassed', {
    file: 'broker/src/cluster/controller/partition-writes.ts',
    from: 'puts.push({ key: UNCLEAN_ELECTION_KEY, value: encodeMarker() })',
    to: 'void 0',
  }),
  bug('stray-goes-before-sync', 'A broker removes the copy of a moved partition whose replicas are not in sync', {
    file: RULES,
    from: 'replicas.every((id) => isr.includes(id) && isAlive(image, id))',
    to: 'true',
  }),
  bug('restored-directory-is-own', 'A broker removes the directory of a deleted topic that an operator has restored', {
    file: 'broker/src/partition/storage/partition-directories.ts',
    from: 'if (!isOwn) return',
    to: 'if (false) return',
  }),
  bug('paused-broker-deletes', 'A paused broker deletes the last copy that a restarted one would keep', {
    file: 'broker/src/partition/partitions.ts',
    from: 'wasAbsent(this.#options.brokerId, { before: before ?? image, image })',
    to: 'image.isReloaded',
  }),
  bug('lineage-is-not-noted', 'After one recovery or unclean election, a broker keeps all later strays', {
    file: 'broker/src/partition/storage/partition-directories.ts',
    from: 'this.#lineages.write(directory, lineage)',
    to: 'void directory',
  }),
]
