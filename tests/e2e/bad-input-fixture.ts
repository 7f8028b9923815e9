/**
 * A broker that receives bad input, and a second client, the bystander, whose connection must stay open and be served
 * meanwhile. Tests can query the log lines that an input caused.
 */
import assert from 'node:assert/strict'
import type { BrokerConnection } from '@ottla/client/connection'
import { BrokerProcess } from '../support/broker-process.ts'
import { RawConnection } from '../support/raw-connection.ts'
import { int32 } from '../support/raw-frames.ts'
import { batchOf, connect, createTopic, fetchOnce, produce } from '../support/requests.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/**
 * A frame size that no other client sends. The resulting log line acts as a barrier: once it appears, all earlier lines
 * have arrived.
 */
const MARKER_SIZE = -77

export class BadInputFixture implements AsyncDisposable {
  readonly topic = 'steady'
  readonly broker: BrokerProcess
  readonly bystander: BrokerConnection
  readonly #directory: TempDirectory
  #linesSeen = 0

  static async start(): Promise<BadInputFixture> {
    const directory = new TempDirectory('hostile')
    const broker = await BrokerProcess.start({ dataDir: directory.of('data'), args: ['--no-console'] })
    return new BadInputFixture(broker, await connect(broker), directory)
  }

  private constructor(broker: BrokerProcess, bystander: BrokerConnection, directory: TempDirectory) {
    this.broker = broker
    this.bystander = bystander
    this.#directory = directory
  }

  async createTopic(): Promise<void> {
    await createTopic(this.bystander, { name: this.topic })
    // Discard the log lines about the topic creation.
    await this.newLogLines()
  }

  /** Checks that the unaffected client can still produce and consume a record. */
  async servesBystander(): Promise<void> {
    const { error, baseOffset } = await produce(this.bystander, { topic: this.topic }, batchOf(['still here']))
    assert.equal(error, 'NONE')
    const { batches } = await fetchOnce(this.bystander, { topic: this.topic, offset: baseOffset })
    assert.equal(batches.length, 1, 'The bystander reads what it has written')
  }

  async closesOn(bytes: Buffer): Promise<void> {
    using client = await RawConnection.open(this.broker)
    client.write(bytes)
    assert.equal(await client.frame(), null, 'The connection is closed without a response')
  }

  /** Sends bytes on a new connection. Returns the response frame, or null if the broker closes the connection. */
  async responseTo(bytes: Buffer): Promise<Buffer | null> {
    using client = await RawConnection.open(this.broker)
    client.write(bytes)
    return await client.frame()
  }

  /** The lines that were logged since the last call. */
  async newLogLines(): Promise<string[]> {
    await this.closesOn(int32(MARKER_SIZE))
    const isMarker = (line: string): boolean => line.includes(`invalid request size of ${MARKER_SIZE} bytes`)
    let lines = await this.broker.logLinesFrom(this.#linesSeen, 1)
    while (!lines.some(isMarker)) lines = await this.broker.logLinesFrom(this.#linesSeen, lines.length + 1)
    const end = lines.findIndex(isMarker)
    this.#linesSeen += end + 1
    return lines.slice(0, end)
  }

  async assertOneLogLine(): Promise<void> {
    const lines = await this.newLogLines()
    assert.equal(lines.length, 1, `Expected one log line, but found ${lines.length}:\n${lines.join('\n')}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.bystander[Symbol.asyncDispose]()
    await this.broker[Symbol.asyncDispose]()
    this.#directory[Symbol.dispose]()
  }
}
