import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STEP_BYTES_MAX, STEP_RECORDS_MAX, StepRecords } from './step-records.ts'

test('a step takes records up to its limits of bytes and of records, but always the first, and is then followed at once', () => {
  for (const [sizes, count] of [
    [[STEP_BYTES_MAX - 1, 1], 2],
    [[STEP_BYTES_MAX, 1], 1],
    [[STEP_BYTES_MAX + 1, 1], 1],
    [Array<number>(STEP_RECORDS_MAX + 1).fill(1), STEP_RECORDS_MAX],
  ] as const) {
    const records = new StepRecords()
    const taken = sizes.filter((bytes) =>
      records.take({ key: Buffer.alloc(1), value: bytes === 1 ? null : Buffer.alloc(bytes - 1) }),
    )
    assert.deepEqual(
      [taken.length, records.taken.length, records.nextMs],
      [count, count, count < sizes.length ? 0 : undefined],
    )
  }
})
