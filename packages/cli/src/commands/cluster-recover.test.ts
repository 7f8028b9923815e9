import assert from 'node:assert/strict'
import { test } from 'node:test'
import { typoWarning } from './cluster-recover.ts'

const NAMES = { product: 'PostgreSQL', unit: 'schema', place: '' } as const
const POSITION = { timeline: 0, counter: 3 }

for (const [rule, store, state, warns] of [
  ['an empty store and a missing broker', null, 'missing', true],
  ['an empty store and a broker that is given up', null, 'given-up', true],
  ['an empty store to which all brokers have reported', null, 'ready', false],
  ['an older store and a missing broker', POSITION, 'missing', true],
  ['an older store to which all brokers have reported', POSITION, 'ready', false],
] as const) {
  test(`the plan for ${rule} ${warns ? 'suspects a' : 'suspects no'} typo`, () => {
    const brokers = [{ id: 1, state: 'ready', position: POSITION } as const, { id: 2, state, position: null }]
    const warning = typoWarning({ store, brokers }, NAMES)
    assert.equal(/metadata\.store .* typo or an outdated value/.test(warning), warns)
    assert.equal(warning.startsWith('This PostgreSQL schema has no metadata'), warns && store === null)
  })
}
