/** Defines the simulator probes for share groups. See `ProbeTable` in probes.ts. */
export const SHARE_PROBES = {
  states: [
    'share.init-begun',
    'share.init-stored',
    'share.load-begun',
    'share.state-read',
    'share.state-loaded',
    'share.records-acquired',
    'share.lock-renewed',
    'share.lock-expired',
    'share.ack-rejected',
    'share.session-ended',
    'share.write-begun',
    'share.write-stored',
    'share.write-failed',
    'share.records-returned',
    'share.index-loaded',
    'share.snapshot-sliced',
    'share.log-start-passed',
    'share.deletion-reported',
    'share.state-pruned',
    'share.dead-letter-begun',
    'share.dead-letter-written',
  ],
  branches: ['share.write-delayed', 'share.write-lost', 'share.write-reply-lost', 'share.fetch-one-batch'],
  // The low value lets even a short simulation reach states that need several snapshots.
  knobs: { 'share.snapshot-runs-max': [30_000, 4] },
} as const
