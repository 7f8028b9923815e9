/**
 * The entry point of a broker process; the command is implemented in start-command.ts. The metadata store's thread
 * takes as long to start as the broker's code takes to load. So this file imports little, starts that thread first, and
 * loads the code meanwhile.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: A program handles its arguments, signals and exit code.
import { endProcess } from '@ottla/base/process'
import { nodeBackgroundThreads } from '@ottla/base/threads'
import { StoreThread } from '@ottla/metadata/thread'

/**
 * Matches the options that make the metadata store thread unnecessary, because the command will not start a single
 * disk-backed broker.
 */
const WITHOUT_STORE_THREAD = /^(--brokers(=|$)|(--memory|--check|--help|-h|--version|-V|--warm)$)/

async function main(argv: readonly string[]): Promise<number> {
  const needsThread = !argv.some((argument) => WITHOUT_STORE_THREAD.test(argument))
  const storeThread = needsThread ? new StoreThread(nodeBackgroundThreads) : null
  const { startCommand } = await import('./start-command.ts')
  return await startCommand(argv, storeThread)
}

// If the process that reads the output has exited, or the output's disk is full, the lines are dropped and the broker
// keeps running.
process.stdout.on('error', () => {})
void main(process.argv.slice(2)).then(endProcess)
