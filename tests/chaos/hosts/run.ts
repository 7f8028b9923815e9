/**
 * Injects faults into loaded clusters whose hosts are network namespaces: `npm run interop -- hosts [SCENARIO…]`. Runs
 * the scenarios whose names contain one of the arguments, and prints a table of the clients for each. Those named "single
 * cut" run beside Apache Kafka, on the setups that `--on` selects. See packages/bench/features.md.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { endProcess } from '@ottla/base/process'
import { needs } from '../../support/debian.ts'
import { chosenParts, runParts } from '../../support/run-parts.ts'
import { tableText } from '../../support/transcript.ts'
import { OTTLA_SETUPS } from './cut-clusters.ts'
import { CutTrials } from './cut-trials.ts'
import { CUTS } from './cuts.ts'
import { Hosts } from './hosts.ts'
import { SCENARIOS, type Scenario } from './scenarios.ts'
import { trial } from './trial.ts'
import { violations } from './verdict.ts'

const COLUMNS = ['gapMs', 'groupGapMs', 'acknowledged', 'lost', 'twice', 'reordered', 'unread'] as const
const FAILURES_SHOWN = 3

async function check(scenario: Scenario): Promise<string> {
  const { clients } = await trial(scenario)
  const rows = clients.map((client) => [client.kind.name, ...COLUMNS.map((column) => `${client[column]}`)])
  const failures = clients.flatMap(({ kind, failures }) =>
    failures.slice(0, FAILURES_SHOWN).map((text) => `${kind.name}: ${text}`),
  )
  const findings = ['', tableText(['client', ...COLUMNS], rows), ...failures].join('\n')
  const broken = clients.flatMap((client) => violations(scenario, client).map((text) => `${client.kind.name}: ${text}`))
  assert.ok(broken.length === 0, broken.join('\n') + findings)
  return findings
}

const { values, positionals } = parseArgs({ options: { on: { type: 'string' } }, allowPositionals: true })
const setups = chosenParts(OTTLA_SETUPS, values.on?.split(',') ?? [])
const { skip } = await needs('etcd-server', 'kcat', 'openssl', 'postgresql', 'python3-confluent-kafka')
if (skip !== undefined || !Hosts.areAvailable())
  throw new Error(`Cannot run: ${skip ?? 'root, iproute2 and iptables are needed to make hosts'}`)
// Each cluster process adds an exit listener to this process.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
const cutTrials = new CutTrials(setups)
// The cuts come last, because they keep their hosts until the end.
const parts = [
  ...SCENARIOS.map((scenario) => ({ name: scenario.name, run: () => check(scenario) })),
  ...CUTS.map((cut) => ({ name: `single cut: ${cut.name}`, run: () => cutTrials.check(cut) })),
]
const hasPassed = await runParts(parts, { wanted: positionals })
await cutTrials[Symbol.asyncDispose]()
endProcess(hasPassed ? 0 : 1)
