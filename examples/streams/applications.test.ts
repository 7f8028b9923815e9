import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { customers, invalidOrders, lateOrders, orders, sales, salesApp } from './sales.ts'
import { orderEvents, reminders, unpaidOrdersApp } from './unpaid-orders.ts'

test('sales are summed by country and minute, and no order is lost', async () => {
  const { app, byMinute } = salesApp()
  const driver = app.test({ partitions: 3 })
  const order = (customerId: string, placedAtMs: number) => ({
    key: 'shop-1',
    value: { customerId, cents: 500, placedAtMs },
  })
  await driver.send(customers, { key: 'ann', value: { country: 'DE' } })
  await driver.send(orders, [
    order('ann', 1000),
    order('ann', 65_000),
    order('ann', 2000),
    order('guest', 75_000),
    order('ann', 3000),
  ])
  await driver.send(new TypedTopic(orders.name, { value: formats.text }), { value: 'not JSON' })
  assert.deepEqual(await driver.query(byMinute).get('DE', { to: 0 }), [
    { start: 0, end: 60_000, value: { orders: 2, cents: 1000 } },
  ])

  await driver.end()
  const results = (await driver.read(sales)).map(({ key, value }) => `${key} at ${value?.minuteMs}: ${value?.cents}`)
  assert.deepEqual(results.sort(), ['DE at 0: 1000', 'DE at 60000: 500', 'unknown at 60000: 500'])
  assert.deepEqual(
    (await driver.read(lateOrders)).map(({ value }) => value?.placedAtMs),
    [3000],
  )
  assert.deepEqual(
    (await driver.read(invalidOrders)).map(({ value }) => String(value)),
    ['not JSON'],
  )
})

test('a reminder is sent only for an order that is neither paid nor cancelled, even after a restart', async () => {
  const driver = unpaidOrdersApp(async (orderId) => orderId === 'paid').test()
  for (const key of ['paid', 'cancelled', 'open'])
    await driver.send(orderEvents, { key, value: { type: 'placed', email: `${key}@example.com` } })
  await driver.send(orderEvents, { key: 'cancelled', value: { type: 'cancelled' } })
  await driver.restart()
  await driver.advance('29m')
  assert.deepEqual(await driver.read(reminders), [])
  await driver.advance('2m')
  assert.deepEqual(
    (await driver.read(reminders)).map(({ value }) => value),
    ['open@example.com'],
  )
})
