/** The probes of tiered and diskless topics. See `ProbeTable` in probes.ts. */
export const REMOTE_PROBES = {
  states: [],
  branches: [],
  knobs: {},
} as const
