import assert from 'node:assert/strict'
import { test } from 'node:test'
import { coresOfQuota } from './available-cores.ts'

test('a CPU quota of either cgroup version counts in whole cores, and as at least one', () => {
  const v1 = (quota: number) => ({ 'cpu/cpu.cfs_quota_us': `${quota}\n`, 'cpu/cpu.cfs_period_us': '50000\n' })
  const cases: [Record<string, string>, number][] = [
    [{ 'cpu.max': '250000 100000\n' }, 2],
    [{ 'cpu.max': '50000 100000\n' }, 1],
    [{ 'cpu.max': 'max 100000\n' }, Number.POSITIVE_INFINITY],
    [v1(50_000), 1],
    [v1(200_000), 4],
    [v1(-1), Number.POSITIVE_INFINITY],
    [{}, Number.POSITIVE_INFINITY],
  ]
  for (const [files, cores] of cases) {
    const read = (name: string): string => files[name] ?? assert.fail('No such file')
    assert.equal(coresOfQuota(read), cores, JSON.stringify(files))
  }
})
