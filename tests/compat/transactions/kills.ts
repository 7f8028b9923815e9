/**
 * Copies records in transactions while processes are killed: `npm run interop -- transactions-kills [--rounds
 * N | --minutes N] [--seed N] [--kill WHAT…] [--together] [--verbose]
 * [CLIENT…]`. killed-copying.ts defines a round. With `--together` the second client copies the first client's output,
 * and so on; otherwise the clients run one at a time.
 */
import { parseArgs } from 'node:util'
import { assertAtLeast } from '../../support/least-work.ts'
import { chosenParts, runParts } from '../../support/run-parts.ts'
import { COPIERS, type CopierProgram } from './copiers.ts'
import { copyUnderKills, isInTransaction, type KilledCopying } from './killed-copying.ts'
import { VICTIMS } from './random-kills.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '20' },
    minutes: { type: 'string' },
    together: { type: 'boolean' },
    seed: { type: 'string', default: '1' },
    verbose: { type: 'boolean' },
    kill: { type: 'string', multiple: true, default: [] },
  },
})

// Each cluster process adds an exit listener to this process.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130))
const programs = chosenParts(COPIERS, positionals)
const groups = values.together === true ? [programs] : programs.map((program) => [program])
await runParts(groups.map((group) => ({ name: group.map(({ name }) => name).join(', '), run: () => run(group) })))

async function run(group: readonly CopierProgram[]): Promise<string> {
  const [rounds, seed] = [Number(values.rounds), Number(values.seed)]
  const minutes = values.minutes === undefined ? {} : { minutes: Number(values.minutes) }
  const onProgress = values.verbose === true ? (line: string) => void process.stdout.write(`${line}\n`) : () => {}
  const result = await copyUnderKills(group, { rounds, ...minutes, seed, only: values.kill, onProgress })
  assertAtLeast(1, { kills: result.kills.length, transactions: result.transactions.length })
  for (const event of result.events) onProgress(event)
  return `${result.records} records with seed ${seed}; ${summary(result)}`
}

function summary(result: KilledCopying): string {
  const { transactions, processes } = result
  const killed = VICTIMS.map((victim) => {
    const kills = result.kills.filter((kill) => kill.victim === victim)
    return `${victim} ${kills.length} (${kills.filter((kill) => isInTransaction(kill, result)).length} in a transaction)`
  })
  const aborted = transactions.filter(({ isCommitted }) => !isCommitted).length
  return `${killed.join(', ')}; ${transactions.length} transactions, ${aborted} aborted; ${processes} processes`
}
