/**
 * For syncfs.test.ts: syncs the file system of its first argument twice, and prints the verdicts of the other
 * arguments.
 */
import { NodeDisk } from '@ottla/base/disk'
import { NodeFileSystemSync } from '@ottla/base/process'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { nodeBackgroundThreads as threads } from '@ottla/base/threads'
import { systemTimers as timers } from '@ottla/base/time'
import { waitUntil } from '../../support/wait-until.ts'

const [anchor, ...paths] = process.argv.slice(2)
const ports = { disk: new NodeDisk(), threads, timers, logger: new MemoryLogger() }
await using fileSystem = new NodeFileSystemSync(anchor!, ports)
for (let round = 0; round < 2; round++) await waitUntil('few dirty pages', () => fileSystem.sync(10_000))
console.log((await fileSystem.check(paths)).join(' '))
