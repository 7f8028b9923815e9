/**
 * Keeps a check from passing without having done its work. "No record is lost" also holds if none was sent, and "no
 * client has failed" if each was skipped.
 */
import assert from 'node:assert/strict'

/**
 * Fails unless each count has reached the least. A key says what was counted, such as "acknowledged records". Choose a
 * least that a busy machine reaches with every seed: about a tenth of the usual count.
 */
export function assertAtLeast(least: number, counts: Readonly<Record<string, number>>): void {
  for (const [what, count] of Object.entries(counts))
    assert.ok(count >= Math.max(1, least), `Too little was tested: ${count} ${what}, of at least ${Math.max(1, least)}`)
}

/** Whether a client or part whose tools are missing may be skipped. Otherwise it fails. */
export function maySkip(env = process.env): boolean {
  const given = env['OTTLA_TEST_SKIP'] || String(env['CI'] !== 'true')
  assert.match(given, /^(true|false)$/, `Invalid OTTLA_TEST_SKIP "${given}": expected true or false`)
  return given === 'true'
}
