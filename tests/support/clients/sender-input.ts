/** The input and output of the senders in JavaScript, which tests/compat/events/sender.ts describes. */
import { createInterface } from 'node:readline'

/** Calls `send` for each line, without waiting for earlier calls. Exits when the input ends. */
export async function sendInput(send: (records: { key: string; value: string }[]) => Promise<unknown>): Promise<never> {
  console.log('ready')
  for await (const line of createInterface({ input: process.stdin })) {
    const records = Array.from(line.matchAll(/(\d+)=(\S+)/g), ([, key, value]) => ({ key: key!, value: value! }))
    const report = (result: string): void => console.log(records.map(({ key }) => `${key} ${result}`).join('\n'))
    send(records).then(
      () => report('ok'),
      (error: unknown) => report(JSON.stringify(String(error))),
    )
  }
  process.exit()
}
