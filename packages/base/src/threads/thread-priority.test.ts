import assert from 'node:assert/strict'
import { once } from 'node:events'
import os from 'node:os'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { systemTimers } from '../time/node-timers.ts'
import { NodeThreads } from './node-threads.ts'

test('lowers the priority of the calling thread only', {
  skip: process.platform !== 'linux' && 'only Linux has per-thread priorities',
}, async () => {
  const before = os.getPriority()
  const module = new URL('./thread-priority.ts', import.meta.url)
  const code = `
    import { readlinkSync } from 'node:fs'
    import os from 'node:os'
    import { parentPort } from 'node:worker_threads'
    import { lowerThreadPriority } from '${module}'
    lowerThreadPriority('service')
    parentPort.postMessage(os.getPriority(Number(readlinkSync('/proc/thread-self').split('/').at(-1))))`
  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(code)}`))
  const [priority] = await once(worker, 'message')
  assert.deepEqual([priority, os.getPriority()], [Math.min(before + 10, 19), before])
})

test('only the thread of background jobs has a lower priority', {
  skip: process.platform !== 'linux' && 'only Linux has per-thread priorities',
}, async () => {
  // On Linux, the priority of process 0 is that of the calling thread.
  const code = `import os from 'node:os'; export function* priority() { return os.getPriority() }`
  const job = { moduleUrl: `data:text/javascript,${encodeURIComponent(code)}`, exportName: 'priority' } as never
  const options = { onReport: () => {}, signal: new AbortController().signal, costPerSecondMax: Infinity }
  for (const isBackground of [false, true]) {
    await using threads = new NodeThreads({ timers: systemTimers, isBackground })
    assert.equal(await threads.run(job, null, options), Math.min(os.getPriority() + (isBackground ? 3 : 0), 19))
  }
})
