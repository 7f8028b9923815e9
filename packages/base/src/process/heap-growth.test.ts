import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { manageHeapGrowth } from './heap-growth.ts'

const SERVER = ['--heap-growing-percent=300', '--memory-reducer-delay-ms=600000']
const STANDARD = ['--heap-growing-percent=0', '--memory-reducer-delay-ms=8000']

/** A process with a limit of 1,000, all of whose unused memory is spare. */
function managed({
  nodeVersion = '26.15.1',
  userFlags = '',
}: {
  nodeVersion?: string | null
  userFlags?: string
} = {}) {
  const [time, set] = [new FakeTime(), [] as string[]]
  let sizes = { old: 30, resident: 100 }
  const runtime = {
    nodeVersion,
    userFlags,
    oldBytes: () => sizes.old,
    residentBytes: () => sizes.resident,
    setFlag: (flag: string) => void set.push(flag),
  }
  const manager = manageHeapGrowth({ spareBytes: (resident) => 1000 - resident, timers: time, runtime })
  const flagsAfter = (ms: number, changed = sizes): string[] => {
    sizes = changed
    time.advance(ms)
    return set.splice(0)
  }
  return { manager, time, flagsAfter }
}

test('a small heap gets the flags of a server once, after the code cache is written', () => {
  const { flagsAfter, manager, time } = managed()
  assert.deepEqual(flagsAfter(2000), [])
  assert.deepEqual(flagsAfter(60_000), SERVER)
  manager[Symbol.dispose]()
  assert.equal(time.pendingTimers, 0)
})

test("V8's defaults apply while three times the heap exceeds the spare memory", () => {
  const { flagsAfter } = managed()
  assert.deepEqual(flagsAfter(5000, { old: 201, resident: 400 }), [])
  assert.deepEqual(flagsAfter(1000, { old: 200, resident: 400 }), SERVER)
  assert.deepEqual(flagsAfter(1000, { old: 201, resident: 400 }), STANDARD)
  assert.deepEqual(flagsAfter(1000, { old: 30, resident: 400 }), SERVER)
  assert.deepEqual(flagsAfter(1000, { old: 30, resident: 911 }), STANDARD)
})

test('a heap that the user has sized is left alone', () => {
  const sizing = ['--max-old-space-size=512', '--max_semi_space_size 4', '--max-old-space-size-percentage=50']
  for (const flag of [...sizing, '--max-heap-size=256', '--heap-growing-percent=20', '--no-memory-reducer'])
    assert.deepEqual(managed({ userFlags: `--enable-source-maps ${flag}` }).flagsAfter(5000), [], flag)
  for (const userFlags of ['--heapsnapshot-signal=SIGUSR2', '--require /opt/heap-size.js'])
    assert.deepEqual(managed({ userFlags }).flagsAfter(5000), SERVER, userFlags)
})

test('a runtime gets only the flags that it is known to have', () => {
  for (const nodeVersion of [null, '99.0.0']) assert.deepEqual(managed({ nodeVersion }).flagsAfter(5000), [])
})
