import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BrokerRegistration, emptyImage } from '@ottla/metadata'
import { confirmSettings } from './settings-confirmation.ts'

type Answer = { errorCode?: number; revision: number; settingsRevision: number } | null

test('settings are confirmed only if every other registered broker knows of no later change', async () => {
  const same = { revision: 10, settingsRevision: 10 }
  // biome-ignore format: a table
  const rows: [name: string, answers: Answer[], isConfirmed: boolean][] = [
    ['no other broker', [], true],
    ['the same image', [same, same], true],
    ['a later image with the same settings', [same, { revision: 20, settingsRevision: 0 }], true],
    ['a later change', [same, { revision: 20, settingsRevision: 11 }], false],
    ['no response', [same, null], false],
    ['an error', [same, { errorCode: 31, revision: -1, settingsRevision: -1 }], false],
    ['2.0.0 with the same image', [same, { revision: 10, settingsRevision: -1 }], true],
    ['2.0.0 with a later image', [same, { revision: 11, settingsRevision: -1 }], false],
  ]
  for (const [name, answers, isConfirmed] of rows) {
    const brokers = new Map([...answers.keys(), 9].map((id) => [id, { id } as BrokerRegistration]))
    const ask = async (id: number) => ({ throttleTimeMs: 0, errorCode: 0, ...(answers[id] ?? assert.fail('refused')) })
    assert.equal(await confirmSettings(9, { image: { ...emptyImage, revision: 10, brokers }, ask }), isConfirmed, name)
  }
})
