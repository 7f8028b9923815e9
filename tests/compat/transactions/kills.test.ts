/** Runs a few rounds of kills.ts. The full program runs more rounds with more clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { COPIERS } from './copiers.ts'
import { copyUnderKills, isInTransaction } from './killed-copying.ts'
import { VICTIMS } from './random-kills.ts'

const ROUNDS = 3
/** The outage fault is omitted because it takes too long for a test. */
const only = VICTIMS.filter((victim) => victim !== 'outage')
/** With this seed the application, a leader and both coordinators are killed. */
const SEED = 299

const options = await needs('etcd-server')
const { skip: noPython } = await needs('python3-confluent-kafka')
const clients = noPython === undefined ? ['ottla', 'debian-librdkafka'] : ['ottla']

test(
  `a topic is copied exactly once by ${clients.join(' and then ')} while clients, leaders and coordinators are killed`,
  options,
  async (t) => {
    // If the test fails, any child process that is still running is killed when this process exits.
    process.setMaxListeners(0)
    const programs = clients.map((wanted) => COPIERS.find(({ name }) => name === wanted)!)
    const result = await copyUnderKills(programs, {
      rounds: ROUNDS,
      seed: SEED,
      only,
      onProgress: (line) => t.diagnostic(line),
    })
    const aborted = result.transactions.filter(({ isCommitted }) => !isCommitted).length
    t.diagnostic(`${result.transactions.length} transactions, ${aborted} of them aborted`)
    const hits = result.kills.filter((kill) => isInTransaction(kill, result)).length
    t.diagnostic(`${hits} of ${result.kills.length} kills hit an open transaction`)
    assert(aborted < result.transactions.length, 'At least one transaction is committed')
  },
)
