import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { StreamsApp } from '../application.ts'
import { textTopic } from '../testing/app-fixture.ts'

interface Order {
  readonly id: bigint
  readonly customer: bigint
}

/** These ids are all the same double. */
const idOf = (index: number): bigint => 1800000000004194305n + BigInt(index)
const orderText = (index: number): string => `{"id":${idOf(index)},"customer":${idOf(index % 2)}}`

test('ids of formats.exactJson survive repartitioning, state, a restart, and the keys and values of sinks', async () => {
  const exact = <Value>(name: string) =>
    new TypedTopic(name, { key: formats.exactJson<bigint>(), value: formats.exactJson<Value>() })
  const app = new StreamsApp({ id: 'ids' })
  const unique = app.stream(exact<Order>('orders')).distinct('seen', { by: ({ id }) => id })
  unique.to(exact<Order>('unique'))
  const byCustomer = unique.keyBy(({ customer }) => customer)
  byCustomer
    .process<bigint[], bigint[]>('ids', {
      onRecord({ id }, { state, emit }) {
        state.set([...(state.get() ?? []), id].sort())
        emit(state.get()!)
      },
    })
    .to(exact<bigint[]>('ids'))
  const driver = app.test({ partitions: 3 })
  for (const indexes of [
    [0, 1, 2],
    [2, 3, 0, 4],
  ]) {
    await driver.send(
      textTopic('orders'),
      indexes.map((index) => ({ value: orderText(index) })),
    )
    await driver.restart()
  }
  const read = (name: string) => driver.read(textTopic(name))
  assert.deepEqual((await read('unique')).map(({ value }) => value).sort(), [0, 1, 2, 3, 4].map(orderText))
  assert.deepEqual(Object.fromEntries((await read('ids')).map(({ key, value }) => [key, value])), {
    [`${idOf(0)}`]: `[${[0, 2, 4].map(idOf)}]`,
    [`${idOf(1)}`]: `[${[1, 3].map(idOf)}]`,
  })
})
