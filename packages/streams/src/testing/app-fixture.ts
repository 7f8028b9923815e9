/** An application on two text topics, "l" and "r", with a compact notation for its input and output. */
import { formats, TypedTopic } from '@ottla/client'
import { StreamsApp, type StreamsAppOptions } from '../application.ts'
import type { TestDriver, TestOptions } from '../driver/test-driver.ts'
import type { Stream } from '../dsl/streams.ts'
import type { Windowed } from '../operators/windowed.ts'

export const [LEFT, RIGHT, OUT] = [textTopic('l'), textTopic('r'), textTopic('out')]

export function textTopic(name: string): TypedTopic<string> {
  return new TypedTopic(name, { value: formats.text })
}

export function pair(left: unknown, right: unknown): string {
  return `${left}+${right}`
}

export function windowText({ start, end, value }: Windowed<unknown>): string {
  return `[${start},${end}]${value}`
}

/** Parses "TOPIC:KEY:VALUE:TIME", where "-" is null. */
function parseInput(text: string): {
  topic: string
  key: string | null
  value: string | null
  timestampMs: number
} {
  const [topic, key, value, time] = text.split(':') as [string, string, string, string]
  return { topic, key: key === '-' ? null : key, value: value === '-' ? null : value, timestampMs: Number(time) }
}

export class AppFixture {
  readonly driver: TestDriver

  constructor(
    define: (app: StreamsApp) => Stream<unknown, unknown>,
    options: TestOptions & Pick<StreamsAppOptions, 'advanceByClockAndDropLateAfter'> = {},
  ) {
    const { advanceByClockAndDropLateAfter = '30s', ...test } = options
    const app = new StreamsApp({ id: 'test', advanceByClockAndDropLateAfter })
    define(app)
      .map((value, { key }) => `${key}=${value}`)
      .keyBy(() => null)
      .to(OUT)
    this.driver = app.test(test)
  }

  /** Sends records one by one, and returns the output. */
  async send(inputs: string): Promise<string> {
    for (const { topic, ...record } of inputs.split(' ').map(parseInput))
      await this.driver.send(textTopic(topic), record)
    return await this.output()
  }

  async advance(ms: number): Promise<string> {
    await this.driver.advance(ms)
    return await this.output()
  }

  async end(): Promise<string> {
    await this.driver.end()
    return await this.output()
  }

  /** The new output as "KEY=VALUE@TIME", separated by spaces. */
  async output(): Promise<string> {
    return (await this.driver.read(OUT)).map(({ value, timestampMs }) => `${value}@${timestampMs}`).join(' ')
  }
}
