import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { UsageError } from '../arguments.ts'
import { allGroups } from '../plan.ts'
import { type Report, reportData } from '../report.ts'
import type { RowResult } from '../row.ts'
import { BURSTS, metricNames, RESIDENT } from '../rows/production-row.ts'
import { reportOf, sampleOf } from '../testing/samples.ts'
import { renderPage } from './page.ts'
import { pageGroups } from './page-rows.ts'
import { checkSameSetup, mergeReports, readReport } from './saved-report.ts'

const rows = pageGroups(allGroups(), { isTrial: false }).flatMap((group) => group.rows)
const VALUES = { ottla: 3, kafka: 5, earlier: 777 }

/** Builds a report with one sample per workload and broker. `changes` overrides results by workload name prefix. */
function reportWith(changes: Record<string, Partial<RowResult>> = {}): Report {
  const names = ['ottla', 'kafka', 'earlier'] as const
  const results = rows.map((row) => {
    const samples = (row.systems ?? names).map((name) =>
      sampleOf(name, Object.fromEntries(row.metrics.map((metric) => [metric.name, VALUES[name]]))),
    )
    const change = Object.entries(changes).find(([start]) => row.name.startsWith(start))?.[1]
    return { row, samples, failures: [], skipped: null, ...change }
  })
  return reportOf(names, results)
}

test('results.md has a table in every section, and omits the results of the earlier Ottla version', () => {
  const page = renderPage(reportWith())
  const sections = page.split(/^## /m).slice(1)
  assert.deepEqual(
    sections.map((section) => section.includes('| --- |')),
    [true, true, true, true, true],
  )
  assert.doesNotMatch(page, /777|earlier|undefined|NaN/)
  assert.match(
    page,
    /^\| large batches with lz4.* \| s\/GB \| 3 \| 3 \| 3 \| \*\*3\.00\*\*, target 1\.5 \| 3\.00 \| 3 B\/request \|$/m,
  )
})

test('the production table has no factor where the brokers differ less than two measurements of one broker', () => {
  const metricsWith = (costs: readonly number[]) => ({
    [RESIDENT]: 900,
    ...Object.fromEntries(
      BURSTS.flatMap(({ requests }, index) => {
        const { cpu, floor, ratio, noise } = metricNames(requests)
        return Object.entries({ [cpu]: costs[index]!, [floor]: 100, [ratio]: costs[index]! / 100, [noise]: 1.1 })
      }),
    ),
  })
  const samples = [sampleOf('ottla', metricsWith([150, 400, 100])), sampleOf('kafka', metricsWith([450, 420, 100]))]
  const page = renderPage(reportWith({ production: { samples } }))
  assert.match(page, /^\| bursts of 1 \| 150 \| 450 \| 3\.00 \| 100 \| 1\.50 \| 1\.1, 1\.1 \|$/m)
  assert.match(page, /^\| bursts of 60 \| 400 \| 420 \| noisy \| 100 \| \*\*4\.00\*\*, target 3 \|/m)
})

test('results.md lists workloads that failed or did not run, without local file paths', () => {
  const failures = [{ system: 'kafka' as const, repetition: 1, reason: '/var/tmp/x/production failed: no\nmore' }]
  const page = renderPage(reportWith({ production: { samples: [], failures }, replicated: { samples: [] } }))
  assert.match(page, /^- A run of kafka failed: production.*: `production failed: no`$/m)
  assert.match(page, /^- Not measured: replicated/m)
})

test('a saved report renders identically after reloading, and merging replaces only the workloads that were rerun', () => {
  const disk = new MemoryDisk()
  disk.replaceFile('/samples.json', Buffer.from(JSON.stringify(reportData(reportWith()))))
  const saved = readReport(disk, '/samples.json', rows)
  assert.equal(renderPage(saved), renderPage(reportWith()))
  const start = { samples: [sampleOf('ottla', { 'idle MB': 42 })] }
  const fresh = reportWith({ start, '': { samples: [] } })
  assert.equal(renderPage(mergeReports(saved, fresh)), renderPage(reportWith({ start })))
  assert.throws(() => readReport(disk, '/missing.json', rows), UsageError)
})

test('rejects merging benchmark results from different machines', () => {
  const saved = reportWith()
  checkSameSetup(saved, reportOf(['ottla', 'kafka'], []))
  assert.throws(() => checkSameSetup(saved, { ...saved, machine: { ...saved.machine, cores: 64 } }), /64 cores/)
})
