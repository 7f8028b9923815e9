/** Planted bugs that each remove one of the mechanisms of `safeguards` or `stale-settings`. See bugs.ts. */
import type { PlantedBug } from './plant.ts'

const MAINTENANCE = 'broker/src/partition/maintenance'
const HANGING = 'broker/src/coordinator/transaction/hanging-transactions.ts'

export const SAFEGUARD_BUGS: readonly PlantedBug[] = [
  {
    name: 'retention-on-stale-settings',
    focus: 'safeguards',
    what: 'A broker that is cut off from the metadata store applies a retention limit that has since been raised',
    edits: [
      {
        file: `${MAINTENANCE}/log-retention.ts`,
        from: '(await partition.mayDelete(sinceMs))',
        to: '((await partition.mayDelete(sinceMs)) || true)',
      },
    ],
  },
  {
    name: 'compaction-on-stale-settings',
    focus: 'safeguards',
    what: 'A broker that is cut off from the metadata store compacts a topic that is no longer compacted',
    edits: [{ file: `${MAINTENANCE}/log-cleaner.ts`, from: '(await partition.mayDelete(sinceMs)) && ', to: '' }],
  },
  {
    name: 'own-defaults-apply',
    focus: 'stale-settings',
    what: 'A broker with an outdated file applies its own retention, although the others keep records longer',
    edits: [{ file: 'broker/src/lifecycle/current-image.ts', from: 'own.withSaferDefaults(differences)', to: 'own' }],
  },
  {
    name: 'stopped-brokers-have-no-defaults',
    focus: 'stale-settings',
    what: 'A broker with an outdated file applies its own retention while the others are stopped',
    edits: [
      {
        file: 'config/src/safer-defaults.ts',
        from: 'defaults === undefined',
        to: 'defaults === undefined || !image.sessions.has(nodeId)',
      },
    ],
  },
  {
    name: 'full-disk-applies-stale-settings',
    focus: 'stale-settings',
    what: 'A broker that is cut off from the metadata store applies a lifted limit because its disk is nearly full',
    edits: [{ file: `${MAINTENANCE}/deletion-gate.ts`, from: '(await this.#askPeers(neededMs)) && ', to: '' }],
  },
  {
    name: 'silent-broker-confirms-settings',
    focus: 'stale-settings',
    what: 'A broker that does not respond counts as one that knows of no change',
    edits: [
      {
        file: 'broker/src/cluster/membership/settings-confirmation.ts',
        from: 'if (response?.errorCode !== 0) return false',
        to: 'if (response?.errorCode !== 0) return true',
      },
    ],
  },
  {
    name: 'damaged-sole-candidate-leads',
    focus: 'safeguards',
    what: 'A sole candidate that has lost fsynced records is elected at once',
    edits: [
      {
        file: 'broker/src/partition/opening-rules.ts',
        from: 'if (isWhole || mayStartEmpty(replica.image, replica)) return null',
        to: 'if (isWhole || mayStartEmpty(replica.image, replica) || !hasOtherCandidates(replica)) return null',
      },
    ],
  },
  {
    name: 'rebooted-sole-candidate-leads',
    focus: 'safeguards',
    what: 'With write.caching, a sole candidate is elected at once after a power failure',
    edits: [
      { file: 'broker/src/cluster/controller/liveness-plans.ts', from: 'rulesOf(topic).cachesWrites', to: 'false' },
    ],
  },
  {
    name: 'header-checksums-ignored',
    focus: 'safeguards',
    what: 'No checksum covers base offsets and leader epochs',
    edits: [
      { file: 'storage/src/segment/header-checksums.ts', from: 'return isCorrupt ? stored : null', to: 'return null' },
    ],
  },
  {
    name: 'header-order-ignored',
    focus: 'safeguards',
    what: 'Recovery accepts any offset and leader epoch in the batches after the last checksum',
    edits: [
      { file: 'storage/src/recovery/corrupt-headers.ts', from: 'this.#options.expected !== null &&', to: 'false &&' },
    ],
  },
  {
    name: 'hanging-transaction-kept',
    focus: 'safeguards',
    what: 'A transaction that no coordinator knows stays open',
    edits: [{ file: HANGING, from: 'if (overdue.length === 0) return', to: 'return' }],
  },
  {
    name: 'unavailable-coordinator-knows-nothing',
    focus: 'safeguards',
    what: 'A committed transaction is aborted while its coordinator is unavailable',
    edits: [
      { file: HANGING, from: 'const awaited = await', to: 'let awaited = await' },
      { file: HANGING, from: 'if (awaited === null || this.#isOver) return', to: 'awaited ??= []' },
    ],
  },
]
