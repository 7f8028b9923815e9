/** The producers of the table: each client with its defaults, and with idempotence where that is an option. */
import { NODE26, PYTHON, REPOSITORY } from '../../support/processes.ts'
import { type Command, compiledJavaProgram, goProgram, pythonProgram } from '../foreign/toolchains.ts'
import type { Races } from './verdict.ts'

export interface TestedProducer {
  readonly name: string
  /** Builds the client's sender, and returns its command. */
  readonly program: () => Promise<Command>
  readonly mode: 'defaults' | 'idempotent' | 'retries=0' | 'acks=1' | 'acks=0'
  readonly races: Races
}

const CLIENTS = `${REPOSITORY}tests/support/clients`
const venv = once(() => pythonProgram(`${CLIENTS}/sender.py`, []))
const fromNpm = (file: string) => async (): Promise<Command> => [NODE26, `${CLIENTS}/${file}`]
const fromDebian = (library: string) => async (): Promise<Command> => [PYTHON, `${CLIENTS}/sender.py`, library]
const fromPypi = (library: string) => async (): Promise<Command> => [...(await venv()), library]
const fromGo = (folder: string) => () => goProgram(folder, [], 'sender')

const EXACTLY_ONCE: Races = {}
/** A later batch overtakes a rejected one, and a batch whose response is lost is sent again. */
const AT_LEAST_ONCE: Races = { rejection: ['reordered'], crash: ['doubled'] }

/** The clients from npm and Debian, which CI runs. */
export const PACKAGED_PRODUCERS: readonly TestedProducer[] = [
  ...client('Ottla', fromNpm('sender-ottla.ts'), { defaults: EXACTLY_ONCE }),
  // Concurrent sends have no order, and each has five retries. If one partition of a request is rejected, kafkajs sends
  // all of them again, and gives their sequence numbers to other records. A retry skips the brokers that have
  // responded, even if they now lead its records.
  ...client('kafkajs', fromNpm('sender-kafkajs.ts'), {
    defaults: { none: ['reordered'], rejection: ['lost', 'doubled', 'failed'] },
    idempotent: { none: ['reordered'], rejection: ['lost', 'doubled', 'failed'] },
  }),
  ...client('librdkafka 2.0', fromDebian('librdkafka'), {
    defaults: AT_LEAST_ONCE,
    idempotent: EXACTLY_ONCE,
    // These show what retries and acks=all would hide. Even with retries=0, a batch is sent again after
    // NOT_LEADER_OR_FOLLOWER.
    'retries=0': { rejection: ['reordered'], crash: ['doubled', 'failed'] },
    'acks=1': { rejection: ['reordered'], crash: ['lost', 'doubled'] },
    'acks=0': { rejection: ['lost', 'reordered'] },
  }),
  // The defaults are acks=1 and no retries.
  ...client('kafka-python 2', fromDebian('kafka-python'), { defaults: { rejection: ['failed'], crash: ['lost'] } }),
]

export const PRODUCERS: readonly TestedProducer[] = [
  ...PACKAGED_PRODUCERS,
  ...client('kafka-python 3', fromPypi('kafka-python'), { defaults: EXACTLY_ONCE }),
  ...client('librdkafka 2.16', fromPypi('librdkafka'), { defaults: AT_LEAST_ONCE, idempotent: EXACTLY_ONCE }),
  // The default is acks=1, with one batch in flight.
  ...client('aiokafka', fromPypi('aiokafka'), {
    defaults: { crash: ['lost', 'doubled'] },
    idempotent: EXACTLY_ONCE,
  }),
  ...client('Java', () => compiledJavaProgram('Sender', []), { defaults: EXACTLY_ONCE }),
  ...client('franz-go', fromGo('go-franz'), { defaults: EXACTLY_ONCE }),
  // The default is acks=1. Both fail after three retries within 300 ms, and a failure begins a new epoch for the
  // batches in flight.
  ...client('sarama', fromGo('go-sarama'), {
    defaults: { rejection: ['reordered', 'failed'], crash: ['lost', 'doubled'] },
    idempotent: { rejection: ['failed'], crash: ['doubled'] },
  }),
]

function client(
  name: string,
  build: () => Promise<Command>,
  modes: Partial<Record<TestedProducer['mode'], Races>>,
): TestedProducer[] {
  const program = once(build)
  return Object.entries(modes).map(([mode, races]) => ({
    name: mode === 'defaults' ? name : `${name} ${mode}`,
    program,
    mode: mode as TestedProducer['mode'],
    races,
  }))
}

function once(build: () => Promise<Command>): () => Promise<Command> {
  let built: Promise<Command> | undefined
  return () => (built ??= build())
}
