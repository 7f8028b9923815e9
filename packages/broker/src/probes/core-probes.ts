/** The probes of logs, replication, the controller, groups and transactions. See `ProbeTable` in probes.ts. */
export const CORE_PROBES = {
  states: [],
  branches: [],
  knobs: {},
} as const
