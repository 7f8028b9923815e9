/** The probes of share groups. See `ProbeTable` in probes.ts. */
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
    'share.spans-full',
    'share.log-start-passed',
    'share.state-pruned',
    'share.dead-letter-begun',
    'share.dead-letter-written',
  ],
  branches: ['share.write-delayed', 'share.write-lost', 'share.write-reply-lost', 'share.fetch-one-batch'],
  // The low bound rules out slow handlers, so most runs keep the production value.
  knobs: { 'share.spans-max': [30, 30_000, 30_000] },
} as const
