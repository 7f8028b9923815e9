import { test } from 'node:test'
import { PermissionTable } from '../../../tests/support/permission-table.ts'
import { securedService } from '../../../tests/support/route-permissions.ts'
import { service } from './service.ts'
import { ROUTES } from './testing/reference.ts'

const TABLE = new PermissionTable('Gateway')

test('the table of permissions has every route of the gateway', () => {
  TABLE.assertLists(ROUTES.map(({ method, path }) => `${method} ${path}`))
})

test('each route of the gateway needs the permissions in the table, and no others', async () => {
  await using gateway = await securedService(TABLE, { name: 'gateway', service })
  await gateway.ok('POST /topics/t/records', 'record')
  await gateway.ok('POST /queues/q/take')
  await gateway.assertPermissions(async ({ name }) => {
    if (name.includes('/topics/')) return { line: name.replace('{name}', 't'), body: 'record' }
    const line = name.replace('{name}', 'q')
    await gateway.ok('POST /topics/q/records', 'job')
    if (name.endsWith('/take')) return { line }
    const { jobs } = await gateway.ok('POST /queues/q/take?waitMs=30000')
    return { line, body: { receipts: [jobs[0].receipt] } }
  })
})
