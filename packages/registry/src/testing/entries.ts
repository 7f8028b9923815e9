/** Builds a state of the registry from entries, for tables of cases. */
import assert from 'node:assert/strict'
import type { Entry } from '../store/records.ts'
import { guidOf } from '../store/schema-content.ts'
import { RegistryState } from '../store/state.ts'

/** A live version. Its schema has the id 10 × version, plus 1 if it refers to another version. */
export function live(
  subject: string,
  version: number,
  target?: readonly [string, number],
): Entry & { kind: 'version' } {
  const references = target === undefined ? [] : [{ name: 'other', subject: target[0], version: target[1] }]
  const id = 10 * version + references.length
  const content = { type: 'JSON', text: `{"title":"${id}"}`, references, metadata: null, ruleSet: null }
  const schema = { ...content, id, guid: guidOf(content), fingerprint: null }
  return { kind: 'version', subject, version, value: { schema, isDeleted: false } }
}

export function hidden(...version: Parameters<typeof live>): Entry {
  const entry = live(...version)
  return { ...entry, value: { ...entry.value!, isDeleted: true } }
}

export function stateOf(stored: readonly Entry[]): RegistryState {
  const state = new RegistryState()
  for (const [offset, record] of state.recordsOf(stored).entries())
    assert.equal(state.apply({ ...record, offset, isOwn: true }), null)
  return state
}
