/** The probes of share groups. See `ProbeTable` in probes.ts. */
export const SHARE_PROBES = {
  states: [],
  branches: [],
  knobs: {},
} as const
