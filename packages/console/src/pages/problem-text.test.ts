import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Problem } from '../api.ts'
import { missingBrokers, problemText, unresponsiveBrokers } from './problem-text.ts'
import { chinese } from './texts-zh.ts'

const problem = (code: Problem['code'], values: Problem['values']) => ({ code, values }) as Problem

test('every broker that cannot be queried is unresponsive, although each has its own problem', () => {
  const silent = ['1, 2', '3', '4'].map((broker) => problem('brokers-silent', { broker }))
  const problems = [...silent, problem('brokers-missing', { broker: '5' })]
  assert.deepEqual([unresponsiveBrokers({ problems }), missingBrokers({ problems })], [[1, 2, 3, 4], [5]])
})

test('a translation keeps the rejected writes and the offline logs', () => {
  const values = { topics: 2, partitions: 9, underMinIsr: 4, offlineOn: '3' }
  assert.match(problemText(problem('topics-behind', values), chinese).message, /2 .* 9 .* 4 .*acks=all.*Broker 3/)
})
