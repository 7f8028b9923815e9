import assert from 'node:assert/strict'
import { test } from 'node:test'
import { COMPILERS, type Sample, type WarmUp } from './row.ts'
import { warmUp } from './warm-up.ts'

const native = (cpu: number): Sample => ({ 'MB/s': 1, 'CPU s/GB': cpu })
const jvm = (cpu: number, compilers: number): Sample => ({ ...native(cpu), [COMPILERS]: compilers })

const CASES: readonly [name: string, until: WarmUp, samples: Sample[], rounds: number, isWarm: boolean][] = [
  ['is skipped', 'none', [], 0, true],
  ['of a warm broker without compilers has one round', 'compiled', [native(9)], 1, true],
  ['continues while the compilers take 5 % or more', 'compiled', [jvm(1, 30), jvm(1, 5), jvm(1, 4.9)], 3, true],
  ['continues while the CPU time falls', 'flat', [native(9), native(5), native(4), native(3.7)], 4, true],
  ['does not take a rise for flatness while the compilers work', 'flat', [jvm(5, 40), jvm(6, 20), jvm(5, 1)], 3, true],
  ['ends at its bound, and says so', 'flat', [native(9), native(7), native(5), native(3), native(3)], 4, false],
]

for (const [name, until, samples, rounds, isWarm] of CASES) {
  test(`a warm-up ${name}`, async () => {
    const left = [...samples]
    assert.deepEqual(await warmUp(async () => left.shift()!, { until, roundsMax: 4 }), { rounds, isWarm })
  })
}
