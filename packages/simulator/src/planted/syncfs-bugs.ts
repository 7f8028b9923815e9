/** Planted bugs in the syncs of a whole file system. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const file = 'base/src/disk/shared-syncs.ts'

export const SYNCFS_BUGS: readonly PlantedBug[] = [
  {
    name: 'request-joins-running-syncfs',
    focus: 'packages/storage/src/journal/model.test.ts',
    what: 'A request shares a sync of the file system that began before its write',
    edits: [
      { file, from: '      this.#nextGroup = new Map()\n', to: '' },
      { file, from: 'for (const [index,', to: 'this.#nextGroup = new Map()\nfor (const [index,' },
    ],
  },
  {
    name: 'failed-syncfs-is-durable',
    focus: 'log',
    what: 'The files of a failed or overdue sync of the file system get no fsync',
    edits: [{ file, from: "verdicts[index] ?? 'unknown'", to: "verdicts[index] ?? 'durable'" }],
  },
]
