/**
 * The scenarios based on cluster-run.ts. Each covers one area of the product with the relevant workloads and faults.
 */
import { CORE_PROBES } from '@ottla/base/testing/internals.ts'
import { EVENTS } from './checkers/events.ts'
import { type ClusterRunOptions, clusterRun } from './cluster-run.ts'
import { LOADS, type LoadName } from './loads.ts'
import type { Scenario } from './search/scenario.ts'

const FAULTS_MS = 6_000
const EXPECTED = [...EVENTS, ...CORE_PROBES.states, ...CORE_PROBES.branches]
const CRASHES = ['power-loss', 'power-loss-of-all', 'kill', 'shutdown', 'brokers-die-one-by-one', 'leaders-die-in-turn']
const DISK_FAULTS = [
  'slow-fsync',
  'full-disk',
  'lost-disk',
  'old-data',
  'log-dirs-change',
  'reassignment',
  'memory-pressure',
]
const FILE_FAULTS = [
  ...['io-error', 'unreadable-journal', 'unreadable-log-file', 'flipped-journal-bit', 'flipped-log-bit'],
  ...['lost-journal-file', 'lost-log-file', 'lost-index'],
]

export const SINGLE_BROKER: ClusterRunOptions = {
  brokers: 1,
  always: ['strict', 'acks-1'],
  loads: [
    'compacted',
    'bounded',
    'write-caching',
    'recreated-topic',
    'classic-group',
    'transactions',
    'transaction-stream',
    'cached-transactions',
    'diskless',
  ],
  loadCounts: [0, 1, 2],
}

/** Faults that replace a leader or a coordinator. */
const FAILOVERS = ['kill', 'power-loss', 'isolated-crash', 'isolation', 'replaced-unawares', 'leader-move']

export const REPLICATION: ClusterRunOptions = {
  always: ['strict'],
  loads: ['acks-1', 'write-caching', 'busy', 'minimums', 'mixed-requests'],
  loadCounts: [0, 1, 1, 2],
  favored: [
    ...['isolated-crash', 'leaders-die-in-turn', 'brokers-die-one-by-one', 'power-loss-of-all', 'flapping-follower'],
    ...['broker-partition', 'lost-client-responses', 'old-data'],
  ],
}

export const CLUSTER_SCENARIOS: readonly Scenario[] = [
  scenario('replication', { summary: 'acks, ISR changes, elections and truncation', ...REPLICATION }),
  scenario('operations', {
    summary: 'reassignments, recreated topics, copied logs, unclean elections and links',
    always: ['strict'],
    loads: ['recreated-topic', 'copied-log', 'raised-factor', 'last-replica', 'mirror'],
    loadCounts: [1, 2],
    favored: ['reassignment', 'leader-move', 'shutdown'],
  }),
  scenario('new-topics', {
    summary: 'idempotent producers that pipeline their batches, and do not wait for their topic',
    favored: [...FAILOVERS, 'slow-fsync'],
    always: ['eager-producers'],
    loads: [],
    loadCounts: [0],
  }),
  scenario('journal', {
    summary: 'the journal under crashes and disk faults',
    hasJournal: true,
    faults: [...CRASHES, ...DISK_FAULTS, ...FILE_FAULTS],
    favored: FILE_FAULTS,
    area: /^(journal|broker|follower)\./,
    always: ['strict'],
    loads: ['acks-1', 'bounded', 'compacted', 'recreated-topic'],
    loadCounts: [0, 1],
  }),
  scenario('retention', {
    summary: 'retention, DeleteRecords, compaction, and readers that stall',
    faultsMs: 12_000,
    area: /^(cleaner|follower)\./,
    favored: ['shutdown', 'brokers-die-one-by-one', 'reassignment', 'slow-fsync'],
    loads: ['compacted', 'newest-values', 'bounded', 'expiring-records', 'stopped-readers'],
    loadCounts: [1, 1, 2],
  }),
  scenario('groups', {
    summary: 'classic, consumer and streams groups, and their offsets',
    area: /^coordinator\./,
    favored: FAILOVERS,
    loads: [
      'classic-group',
      'consumer-group',
      'upgraded-group',
      'offset-register',
      'consumer-heartbeats',
      'streams-heartbeats',
    ],
    loadCounts: [1, 1, 2],
  }),
  scenario('share-groups', {
    summary: 'the protocol of share groups',
    area: /^share\./,
    favored: FAILOVERS,
    always: ['share-group'],
    loads: [],
    loadCounts: [0],
  }),
  scenario('transactions', {
    summary: 'transactional producers, and groups that copy records exactly once',
    favored: [...FAILOVERS, 'broker-partition'],
    area: /^(transaction|coordinator)\./,
    always: ['transaction-stream'],
    loads: ['transactions', 'copiers', 'late-copiers', 'unavailable-partition'],
    loadCounts: [0, 1, 1, 2],
  }),
  scenario('diskless', {
    summary: 'diskless topics with ordinary and transactional producers',
    favored: ['failing-object-store', 'object-store-outage', 'kill', 'lost-client-responses'],
    always: ['diskless'],
    loads: ['strict', 'acks-1', 'transactions'],
    loadCounts: [1],
  }),
  scenario('single-broker', {
    summary: 'one broker that loses power at any disk operation',
    faultsMs: 2_000,
    ...SINGLE_BROKER,
  }),
  scenario('mixed', {
    summary: 'workloads of all areas together, with all kinds of faults',
    loads: Object.keys(LOADS) as LoadName[],
    loadCounts: [2, 3, 4],
  }),
]

function scenario(name: string, options: ClusterRunOptions & { summary: string; faultsMs?: number }): Scenario {
  const { summary, faultsMs = FAULTS_MS } = options
  const expected = name === 'mixed' ? EXPECTED : []
  return { name, summary, faultsMs, expected, knownFaults: [], run: (trial) => clusterRun(trial, options) }
}
