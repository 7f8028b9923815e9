/** Watches the clients that keep a release under load, and compares their reports with what it has stored. */
import assert from 'node:assert/strict'
import { waitUntil } from '../../support/wait-until.ts'
import type { SteadyClient } from '../hosts/steady-client.ts'
import { tallyOf, undelivered } from '../hosts/tally.ts'
import { PATIENCE, type Release } from './release.ts'

export const PARTITIONS = 3

export async function progress(clients: readonly SteadyClient[]): Promise<void> {
  for (const { acked, failures, topic } of clients) {
    const goal = acked.length + 500
    await waitUntil(`writes to ${topic}`, () => acked.length >= goal || { missing: String(failures[0]) }, PATIENCE)
  }
}

export async function verify(
  { topic, acked, read, failures }: SteadyClient,
  release: Pick<Release, 'ottla'>,
): Promise<string> {
  const lines = (await release.ottla(['consume', topic, '--format', '%p %o %v\\n'])).trim().split('\n')
  const all = lines.map((line) => line.split(' ').map(Number))
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const stored = all
      .filter(([at]) => at === partition)
      .map(([, offset, number]) => ({ offset: offset!, number: number! }))
    const isHere = (seen: { partition: number }) => seen.partition === partition
    await waitUntil(`the consumer of ${topic}`, () => undelivered(stored, read.filter(isHere)) === 0, PATIENCE)
    const tally = tallyOf({ acked: acked.filter(isHere), stored, delivered: read.filter(isHere) })
    assert.deepEqual(tally, { lost: 0, twice: 0, reordered: 0, misplaced: 0 })
  }
  assert.deepEqual(failures, [])
  return `${topic}: ${acked.length} acknowledged, ${all.length} stored, none lost, duplicated or rejected`
}
