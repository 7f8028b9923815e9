/** The adapters for Redis's two clients. The topic is a stream's key, and a batch is a pipeline of XADD commands. */
import type { RaceTarget, RacingClient } from './racing-client.ts'

type Entries = readonly (readonly [id: Buffer | string, fields: readonly (Buffer | string)[]])[]
type ReadReply = readonly (readonly [key: unknown, entries: Entries])[] | null

interface NodeRedis {
  connect(): Promise<NodeRedis>
  sendCommand(words: readonly string[]): Promise<unknown>
}

interface IoRedis {
  xadd(...words: string[]): Promise<unknown>
  xreadBuffer(...words: string[]): Promise<unknown>
}

const READ_COUNT = '2000'

/** It pipelines the commands of one turn of the event loop. */
export const nodeRedis: RacingClient = {
  async producer(target) {
    const client = await connectNodeRedis(target)
    return sender((value) => client.sendCommand(['XADD', target.topic, '*', 'v', value]))
  },
  async consume(target, onValue) {
    const client = await connectNodeRedis(target)
    await readAll(
      (after) => client.sendCommand(['XREAD', 'COUNT', READ_COUNT, 'STREAMS', target.topic, after]),
      onValue,
    )
  },
}

export const ioRedis: RacingClient = {
  async producer(target) {
    const client = connectIoRedis(target)
    return sender((value) => client.xadd(target.topic, '*', 'v', value))
  },
  async consume(target, onValue) {
    const client = connectIoRedis(target)
    await readAll((after) => client.xreadBuffer('COUNT', READ_COUNT, 'STREAMS', target.topic, after), onValue)
  },
}

function connectNodeRedis({ bootstrap, load }: RaceTarget): Promise<NodeRedis> {
  const { createClient } = load('redis') as { createClient(options: object): NodeRedis }
  // The default timeout would cost a timer for each command.
  return createClient({ url: `redis://${bootstrap}`, RESP: 2, commandOptions: { timeout: 0 } }).connect()
}

function connectIoRedis({ bootstrap, load }: RaceTarget): IoRedis {
  const { Redis } = load('ioredis') as { Redis: new (url: string, options: object) => IoRedis }
  return new Redis(`redis://${bootstrap}`, { protocol: 2, enableAutoPipelining: true })
}

function sender(add: (value: string) => Promise<unknown>): (values: readonly string[]) => Promise<unknown> {
  return (values) => (values.length === 1 ? add(values[0]!) : Promise.all(values.map(add)))
}

/** Reads without a group, which is faster. It requests the next entries before it handles those that it has. */
async function readAll(
  readAfter: (id: string) => Promise<unknown>,
  onValue: (value: Buffer | string) => void,
): Promise<void> {
  for (let reply = (await readAfter('0')) as ReadReply; reply !== null;) {
    const [, entries] = reply[0]!
    const next = readAfter(String(entries.at(-1)![0]))
    for (const [, fields] of entries) onValue(fields[1]!)
    reply = (await next) as ReadReply
  }
}
