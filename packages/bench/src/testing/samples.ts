/** Workloads and samples for the report tests. */

import type { Report } from '../report.ts'
import type { Row, Sample } from '../row.ts'
import type { SystemName } from '../systems/system-under-test.ts'

export function rowOf(name: string, metrics: Row['metrics'], durability: Row['durability'] = null): Row {
  const outcome = { metrics: {}, messages: 0, bytes: 0, loadCpuPerMillion: null }
  return { name, metrics, durability, quick: true, run: async () => outcome }
}

export function sampleOf(system: SystemName, metrics: Sample['metrics'], measured: Partial<Sample> = {}): Sample {
  const nothing = { brokerCpuPerMillion: null, brokerCpuPerGigabyte: null, loadCpuPerMillion: null }
  return {
    system,
    repetition: 1,
    metrics,
    latencies: null,
    residentBytes: null,
    loopDelay: null,
    ...nothing,
    ...measured,
  }
}

const MACHINE: Report['machine'] = {
  cpu: 'Some CPU',
  cores: 2,
  memoryBytes: 24e9,
  system: 'Linux 6 x64',
  node: 'v26.0.0',
  fileSystem: 'ext4 on /dev/vda',
  load: [0.1, 0.2, 0.3],
}

export function reportOf(names: readonly SystemName[], results: Report['results']): Report {
  const systems = names.map((name) => ({
    name,
    description: `${name} 1.0`,
    settings: ['its defaults'],
    topicConfigs: { synced: { 'flush.messages': '1' }, cached: {} },
  }))
  return { machine: MACHINE, systems, quick: false, repeat: 3, results }
}
