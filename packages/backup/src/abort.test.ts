import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openClient } from '@ottla/client'
import { alterGroupOffsets } from '@ottla/client/admin'
import { BrokerConnection } from '@ottla/client/connection'
import { Producer } from '@ottla/client/producer'
import { FIRST } from '@ottla/client/testing/two-brokers.ts'
import { createBackup } from './create.ts'
import { withBackups } from './testing/simulated-backups.ts'

type Request = BrokerConnection['request']

test(
  'whichever request hangs, an abort ends the run at once, and leaves nothing',
  withBackups(async ({ client, fill, commit, directory, disk, time }) => {
    await fill('a')
    await commit('billing', 'a0=1')
    await alterGroupOffsets(client, 'jobs', { offsets: [{ topic: 'a', partition: 0, offset: 1 }], share: true })
    await using producer = new Producer(client, { transactionalId: 'shop' })
    const { request } = BrokerConnection.prototype
    /** Resolves with the API whose request was made to hang, or with null if the run has fewer requests. */
    const abortAt = async (count: number): Promise<string | null> => {
      const stop = new AbortController()
      const run = { left: count, api: null as string | null }
      await using reader = await openClient({ bootstrap: FIRST, ports: client.ports })
      for (const method of ['any', 'to'] as const) {
        const connect = (reader.connections[method] as (...values: unknown[]) => Promise<BrokerConnection>).bind(
          reader.connections,
        )
        const connectHanging = async (...values: unknown[]) => {
          const connection = await connect(...values)
          const hanging = async (...[api, value, options]: Parameters<Request>) => {
            if (run.left-- > 0) return await request.call(connection, api, value, options)
            run.api ??= api.name
            time.after(1, () => stop.abort(new Error('Stopped')))
            await time.sleep(5000, options?.signal === undefined ? {} : { signal: options.signal })
            throw new Error('Timed out')
          }
          return Object.assign(connection, { request: hanging })
        }
        Object.assign(reader.connections, { [method]: connectHanging })
      }
      const startMs = time.monotonicMs()
      const error = await createBackup(reader, directory, { signal: stop.signal, onWarning: assert.fail }).then(
        () => null,
        String,
      )
      if (error === null) return null
      assert.deepEqual([error, time.monotonicMs() - startMs < 1000], ['Error: Stopped', true], `${run.api}`)
      assert.deepEqual(
        disk.list(directory.path).map(({ name }) => name),
        ['.lock'],
      )
      return run.api
    }
    await producer.transaction(async (transaction) => {
      await transaction.send('a', { partition: 0, value: 'open' })
      const apis = new Set<string | null>()
      for (let count = 0; !apis.has(null); count++) apis.add(await abortAt(count))
      for (const api of ['DescribeAcls', 'OffsetFetch', 'DescribeShareGroupOffsets', 'ListTransactions', 'Fetch'])
        assert.ok(apis.has(api), api)
    })
  }),
)
