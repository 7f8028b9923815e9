/** Defines the simulator probes for tiered and diskless topics. See `ProbeTable` in probes.ts. */
export const REMOTE_PROBES = {
  states: [
    'remote.upload-begun',
    'remote.upload-finished',
    'manifest.written',
    'manifest.write-failed',
    'manifest.takeover',
    'manifest.stopped',
    'remote.log-restored-from-bucket',
    'remote.follower-starts-from-bucket',
    'remote.lease-in-use',
    'remote.fetch',
    'remote.retention',
    'remote.deletion-begun',
    'remote.orphans-listed',
    'remote.tiering-cleanup-begun',
    'remote.topic-cleanup-begun',
    'diskless.shared-object-stored',
    'diskless.merge-begun',
    'diskless.merged-copy-read',
    'diskless.sweep-begun',
    'diskless.sweep-listed',
    'diskless.objects-quarantined',
  ],
  branches: [
    'remote.upload-run-ends-early',
    'remote.early-orphan-scan',
    'remote.fetch-throttled',
    'diskless.merge-cache-miss',
  ],
  knobs: {
    'diskless.merge-reads-max': [4, 16],
    'diskless.quarantine-ms': [2000, 5000],
    'remote.object-request-timeout-ms': [3000, 3000, 8000],
    /**
     * This value is also used as the age at which unlisted objects are deleted, and as the interval between checks of
     * the manifest.
     */
    'remote.orphan-scan-interval-ms': [2000, 6000],
    /** This value is both the controller's scan interval and the retention time for objects of unknown topics. */
    'remote.deleted-topic-delay-ms': [2000, 5000],
    'remote.follower-manifest-age-ms': [0, 1000],
  },
} as const
