/** The registry writes with its own user, so only its own check stands between a caller and the topic `_schemas`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listOffsets } from '@ottla/client'
import { PermissionTable } from '../../../../tests/support/permission-table.ts'
import { inlineRegistry, securedService } from '../../../../tests/support/route-permissions.ts'

const TABLE = new PermissionTable('Schema registry')
const ONLY_READ = /^GET |^POST \/compatibility\/|^POST \/subjects\/\{subject\}$/
const NO_CHECKS = { compatibility: 'NONE' }

/** In an order in which each has something to change. A row with a third value is a variant of its route. */
const CHANGES: readonly (readonly [route: string, body?: object, variant?: string])[] = [
  ['PUT /mode/{subject}', { mode: 'IMPORT' }, 'to IMPORT'],
  ['PUT /mode/{subject}', { mode: 'READWRITE' }],
  ['DELETE /mode/{subject}'],
  ['PUT /config/{subject}', NO_CHECKS],
  ['POST /subjects/{subject}/versions', { schema: '"int"' }],
  ['POST /subjects/{subject}/versions', { schema: '"string"' }],
  ['DELETE /config/{subject}'],
  ['DELETE /subjects/{subject}/versions/{version}'],
  ['DELETE /subjects/{subject}'],
  ['PUT /config', NO_CHECKS],
  ['DELETE /config'],
  ['PUT /mode', { mode: 'READONLY' }],
  ['DELETE /mode'],
  ['DELETE /contexts/{context}'],
  ['POST /takeover'],
]

test('each route that changes something is tried', () => {
  const changing = TABLE.rows.map(({ name }) => name).filter((name) => !ONLY_READ.test(name))
  assert.deepEqual(new Set(CHANGES.map(([route]) => route)), new Set(changing))
})

test('a denied request writes nothing, and the same request of an allowed user does', async () => {
  await using registry = await securedService(TABLE, { name: 'registry', service: inlineRegistry })
  await registry.ok('POST /subjects/:.eu:a/versions', { schema: '"int"' })
  await registry.ok('DELETE /subjects/:.eu:a')
  await registry.ok('DELETE /subjects/:.eu:a?permanent=true')
  const endOffset = async () =>
    (await listOffsets(registry.admin, [{ topic: '_schemas', partition: 0, at: 'end' }]))[0]!.offset
  for (const [route, body, variant = ''] of CHANGES) {
    const line = `${route.replace('{subject}', 't-value').replace('{version}', '1').replace('{context}', '.eu')}?force=true`
    const { trials } = TABLE.rows.find((row) => row.name === route && row.variant === variant)!
    const before = await endOffset()
    for (const { title, user, isAllowed } of trials) {
      const status = await registry.statusAs(user, { line, body })
      const outcome = { isDenied: status === 403, hasWritten: (await endOffset()) > before }
      assert.deepEqual(outcome, { isDenied: !isAllowed, hasWritten: isAllowed }, `${line} ${title}: ${status}`)
    }
  }
})
