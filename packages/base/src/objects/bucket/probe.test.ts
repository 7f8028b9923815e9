import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type BucketApi, type Condition, RequestError } from './bucket-api.ts'
import { PartBuffers } from './part-buffers.ts'
import { Probe } from './probe.ts'

interface Service extends Partial<BucketApi> {
  /** The version that the service returns, and the only one that it accepts in a condition. */
  readonly version?: string
  readonly matches?: string
  /** The pages of its listing. Without them, the order is not checked. */
  readonly pages?: readonly (readonly string[])[]
}

/** Resolves with the form of the version "v" in a condition, or with the error, and with the requests and pauses. */
async function probe({ version = '1', matches = version, pages, ...more }: Service = {}) {
  const steps: string[] = []
  const { signal } = new AbortController()
  const isMet = ({ onlyIfAbsent, ifMatch = matches }: Condition): boolean => !onlyIfAbsent && ifMatch === matches
  const api = {
    name: 'bucket',
    probeRules: {
      terms: { ifMatch: 'A', onlyIfAbsent: 'B', version: 'C' },
      noVersion: '0',
      checksOrder: pages !== undefined,
      advice: 'Advice',
    },
    putWhole: async ({ key, condition }) => {
      steps.push(`${key}${isMet(condition) ? '' : '!'}`)
      return isMet(condition) ? version : await Promise.reject(new RequestError('Failed', 'precondition-failed'))
    },
    stat: () => Promise.reject(new RequestError('Missing', 'absent')),
    listPage: async ({ prefix, token = '0' }) => {
      assert.equal(prefix, 'k-')
      const entries = pages![Number(token)]!.map((key) => ({ key, size: 1, modifiedMs: 0 }))
      return { entries, next: Number(token) + 1 < pages!.length ? `${Number(token) + 1}` : undefined }
    },
    delete: async (keys) => {
      await nextTurn()
      steps.push(`delete ${keys}`)
    },
    ...more,
  } satisfies Partial<BucketApi> as BucketApi
  const sleep = async (delayMs: number, options?: { signal?: AbortSignal }): Promise<void> => {
    assert.equal(options?.signal, signal)
    await nextTurn()
    steps.push(`pause ${delayMs}`)
  }
  const running = new Probe(api, { key: 'k', buffers: new PartBuffers(), timers: { sleep }, signal }).run()
  return {
    outcome: await running.then(
      (format) => format('"v"'),
      (error) => error,
    ),
    steps: steps.join(', '),
  }
}

test('a probe tries each condition, pauses before it writes a key again if the service needs that, and deletes its objects', async () => {
  assert.deepEqual(await probe(), { outcome: '"v"', steps: 'k, k!, k, k!, delete k' })
  assert.deepEqual(await probe({ rewriteIntervalMs: 7, pages: [['k-a.b'], [], ['k-a/b']] }), {
    outcome: '"v"',
    steps: 'k-a.b, k-a/b, k, pause 7, k!, k, pause 7, k!, delete k-a.b,k-a/b,k',
  })
  assert.match((await probe({ rewriteIntervalMs: 7, pages: [[]] })).steps, /^k-a.b, k-a\/b, pause 7, delete /)
})

test('a version is sent without its quotes only if the service accepts no other form', async () => {
  assert.equal((await probe({ version: '"1"' })).outcome, '"v"')
  assert.equal((await probe({ version: '"1"', matches: '1' })).outcome, 'v')
  assert.match(
    (await probe({ version: '"1"', matches: '2' })).outcome.message,
    /current C, both with and without quotes$/,
  )
  const { outcome, steps } = await probe({ matches: '2' })
  assert.deepEqual([outcome.message.endsWith('current C'), steps], [true, 'k, k!, k!, delete k'])
})

test('a service that lists in another order, or is of another kind, is denied, and an outage is not', async () => {
  const cause = new Error('Cause')
  const failing = (failure: RequestError['failure']) => ({
    putWhole: () => Promise.reject(new RequestError('Failed', failure, { cause })),
  })
  for (const [service, expected] of [
    [{ pages: [['k-a/b', 'k-a.b']] }, /^denied undefined .*in key order/],
    [{ unsupportedKind: async () => 'its kind' }, /^denied undefined Cannot use bucket: its kind$/],
    [failing('unsupported'), /^denied Error: Cause .*must support conditional writes/],
    [failing('denied'), /^denied Error: Cause .*Failed\. Advice$/],
    [failing('unavailable'), /^unavailable Error: Cause Failed$/],
  ] as const) {
    const { outcome } = await probe(service)
    assert.match(`${outcome.failure} ${outcome.cause} ${outcome.message}`, expected)
  }
  assert.equal((await probe({ delete: () => Promise.reject(cause) })).outcome, '"v"')
})
