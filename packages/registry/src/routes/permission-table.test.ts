import { test } from 'node:test'
import { PermissionTable } from '../../../../tests/support/permission-table.ts'
import { inlineRegistry, securedService } from '../../../../tests/support/route-permissions.ts'
import { ROUTES } from './route-table.ts'

const TABLE = new PermissionTable('Schema registry')
const SCHEMA = { schema: '"int"' }

test('the table of permissions has every route of the registry', () => {
  const lines = ROUTES.map(({ method, path }) => `${method} ${path.replace(/:(\w+)/g, '{$1}')}`)
  TABLE.assertLists(lines.flatMap((line) => [line.replace('?', ''), line.replace(/\/\{\w+\}\?/, '')]))
})

test('each route of the registry needs the permissions in the table, and no others', async () => {
  await using registry = await securedService(TABLE, { name: 'registry', service: inlineRegistry })
  const { id, guid } = await registry.ok('POST /subjects/t-value/versions', SCHEMA)
  const values: Record<string, string> = { id, guid, subject: 't-value', version: 'latest', context: '.eu' }
  await registry.assertPermissions(async ({ name, variant }) => {
    const line = `${name.replace(/\{(\w+)\}/g, (_, key) => values[key]!)}?defaultToGlobal=true&force=true`
    if (name.startsWith('DELETE /subjects')) await registry.ok('POST /subjects/t-value/versions', SCHEMA)
    if (name.startsWith('PUT /config')) return { line, body: { compatibility: 'NONE' } }
    if (name.startsWith('PUT /mode')) return { line, body: { mode: variant === 'to IMPORT' ? 'IMPORT' : 'READWRITE' } }
    return { line, body: SCHEMA, shows: /^\[.+\]$/ }
  })
})
